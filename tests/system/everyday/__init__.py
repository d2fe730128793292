"""Ordinary days of an administrator, by what other systems and earlier versions got wrong in them.

    a stop that fails on what does not run      test_stops.py
    a repair, or a wish that cannot be          test_wishes.py, test_common_mistakes.py
      fulfilled, taken for a fault of what runs
    what passes by itself taken for final       test_outages.py
    fence mistakes found on the night           tests/clusterctl/planning/test_fence_rules.py
    a setting that reaches one layer of two     tests/reconciler/monitors/test_probes.py,
                                                tests/reconciler/monitors/test_disk_probe.py,
                                                tests/reconciler/resources/test_disk_times.py,
                                                tests/system/integration/test_application.py
    clocks that were wrong                      test_clocks.py

The same on the real loops in virtual time: tests/simulation/ordinary_life.py.
"""
