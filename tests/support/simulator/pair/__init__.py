"""What a simulated cluster of two servers has: the spare vote, its files, and their faults."""
