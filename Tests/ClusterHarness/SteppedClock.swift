import Glibc

/// A wall clock for one process, some way from that of this machine, which nobody touches.
///
/// A library loaded before the C library answers for the wall clock, and adds what a file says that
/// the test writes: the program under test is the one that users get, and knows nothing of it. All
/// other clocks are the machine's.
final class SteppedClock {
    private let library: String
    private let shift: String

    /// Eight bytes of a file, mapped: a step is one write.
    private static let source = """
        #define _GNU_SOURCE
        #include <fcntl.h>
        #include <stdint.h>
        #include <stdlib.h>
        #include <sys/mman.h>
        #include <sys/syscall.h>
        #include <sys/time.h>
        #include <time.h>
        #include <unistd.h>

        static volatile int64_t *shift;

        __attribute__((constructor)) static void find(void) {
            const char *path = getenv("HOLDFAST_TEST_CLOCK");
            int file = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
            if (file < 0) abort();
            void *place = mmap(0, sizeof *shift, PROT_READ, MAP_SHARED, file, 0);
            close(file);
            if (place == MAP_FAILED) abort();
            shift = place;
        }

        int clock_gettime(clockid_t clock, struct timespec *time) {
            int result = syscall(SYS_clock_gettime, clock, time);
            if (result == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE))
                time->tv_sec += shift ? *shift : 0;
            return result;
        }

        int gettimeofday(struct timeval *time, void *zone) {
            int result = syscall(SYS_gettimeofday, time, zone);
            if (result == 0 && time) time->tv_sec += shift ? *shift : 0;
            return result;
        }

        time_t time(time_t *result) {
            struct timespec now;
            clock_gettime(CLOCK_REALTIME, &now);
            if (result) *result = now.tv_sec;
            return now.tv_sec;
        }

        """

    init(_ name: String, in scratch: Scratch) throws {
        let source = scratch.path + "/\(name)-clock.c"
        self.library = scratch.path + "/\(name)-clock.so"
        self.shift = scratch.path + "/\(name)-clock.shift"
        try TestFile.write(Self.source, to: source)
        try self.step(toSeconds: 0)
        let log = scratch.path + "/\(name)-clock.log"
        let compiler = try ChildProcess(
            [Self.compiler, "-shared", "-fPIC", "-O1", "-o", self.library, source], output: log)
        guard compiler.waitForEnd(60) == .exited(0) else {
            throw Trouble("cannot build a clock: \(TestFile.read(log))")
        }
    }

    /// Where Swift builds, there is its C compiler.
    private static var compiler: String {
        let path = getenv("PATH").map { String(cString: $0) } ?? ""
        let folders = path.split(separator: ":").map(String.init)
        let places = folders.map { $0 + "/clang" } + ["/usr/bin/cc"]
        return places.first { access($0, X_OK) == 0 } ?? "clang"
    }

    /// What a process is started with whose clock this is to be.
    var environment: [String] {
        ["LD_PRELOAD=\(self.library)", "HOLDFAST_TEST_CLOCK=\(self.shift)"]
    }

    /// From now on the clock shows so much more than the machine's.
    func step(toSeconds seconds: Int64) throws {
        let file = open(self.shift, O_WRONLY | O_CREAT | O_CLOEXEC, 0o644)
        guard file >= 0 else { throw Trouble("cannot open \(self.shift)") }
        defer { close(file) }
        var value = seconds
        guard pwrite(file, &value, MemoryLayout<Int64>.size, 0) == MemoryLayout<Int64>.size else {
            throw Trouble("cannot write \(self.shift)")
        }
    }
}
