"""Network frames, checked as other systems read them."""

from reconciler.adapters.linux.frames import announcement_frames

MAC = bytes.fromhex("02e000000001")


def test_an_announcement_as_reply_is_one_to_its_own_sender() -> None:
    """Linux ignores every other reply that nobody asked for (`arp_is_garp`)."""
    _, reply = announcement_frames(MAC, "10.77.2.100")
    arp = reply[14:]
    operation, sender, target = arp[6:8], arp[8:18], arp[18:28]
    assert operation == b"\0\2"
    assert sender == target == MAC + bytes([10, 77, 2, 100])
