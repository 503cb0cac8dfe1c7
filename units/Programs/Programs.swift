// This module is intentionally empty. It depends on the four shipped programs, so
// `swift build --target HoldfastPrograms` builds all of them in one parallel build.
// `--product` accepts only one program, and a plain `swift build` also builds the test tools.
