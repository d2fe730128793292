"""Code that tests of several folders share: fakes, builders, labs and the simulator."""
