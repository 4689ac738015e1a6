// S3ThrottleTests.swift: how the limit on concurrent requests follows a bucket's responses.
// Belongs here: the arithmetic. Never here: requests (Tests/Conformance/test_bucket_connections.py).

@testable import Host
import Testing

@testable import Server

@Suite("S3 throttle")
struct S3ThrottleTests {
    @Test("the window halves once for requests that fail together, never closes, and recovers")
    func window() {
        var window = S3Throttle.Window()
        for _ in 0..<8 { window.noteFailure(sentIn: 0) }
        #expect(window.size == 4)
        for _ in 0..<8 { window.noteFailure(sentIn: window.round) }
        #expect(window.size == 1)
        for _ in 0..<6 { window.noteSuccess() }
        #expect(window.size == 4)
        for _ in 0..<1000 { window.noteSuccess() }
        #expect(window.size == S3Throttle.Window.sizeMax)
    }
}
