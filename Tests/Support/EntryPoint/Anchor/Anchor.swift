// SwiftPM looks for XCTMain.swift in the directories above each test target. This empty target
// makes it find that file. Only the scripts add it, because `swift test` cannot select or list the
// tests of a program with its own entry point.
