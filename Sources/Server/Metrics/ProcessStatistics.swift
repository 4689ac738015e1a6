// ProcessStatistics.swift: the kernel's statistics of this process, for the process_* and os_* metrics.
// Belongs here: reading /proc. Never here: decisions based on the values.
// Source: proc(5). An unreadable file yields zeros, so that a scrape never fails.

import Glibc
internal import Host

/// One sample of the process's resource usage and limits.
struct ProcessStatistics: Equatable {
    var cpuSeconds = 0.0
    var residentBytes = 0.0
    var virtualBytes = 0.0
    var startSecondsSince1970 = 0.0
    var openFiles = 0.0
    var maxFiles = 0.0
    var maxVirtualBytes = 0.0
    var receivedBytes = 0.0
    var sentBytes = 0.0

    static func read() -> ProcessStatistics {
        var statistics = ProcessStatistics()
        statistics.parse(
            stat: KernelFile.text(of: "/proc/self/stat"),
            bootTime: KernelFile.text(of: "/proc/stat"))
        statistics.parse(network: KernelFile.text(of: "/proc/self/net/dev"))
        statistics.openFiles = countOpenFiles()
        statistics.maxFiles = limit(RLIMIT_NOFILE)
        statistics.maxVirtualBytes = limit(RLIMIT_AS)
        return statistics
    }

    /// Parses `/proc/self/stat`; the parenthesized process name may itself contain spaces and parentheses.
    mutating func parse(stat: String, bootTime: String) {
        guard let bracket = stat.lastIndex(of: ")") else { return }
        let fields = stat[stat.index(after: bracket)...].split(separator: " ").map {
            Double($0) ?? 0
        }
        // `fields[0]` is field 3 of proc(5); utime is 14, stime 15, starttime 22, vsize 23 and rss 24.
        guard fields.count > 21 else { return }
        let ticksPerSecond = Double(max(1, sysconf(Int32(_SC_CLK_TCK))))
        cpuSeconds = (fields[11] + fields[12]) / ticksPerSecond
        virtualBytes = fields[20]
        residentBytes = fields[21] * Double(sysconf(Int32(_SC_PAGESIZE)))
        for line in bootTime.split(separator: "\n") where line.hasPrefix("btime ") {
            startSecondsSince1970 = (Double(line.dropFirst(6)) ?? 0) + fields[19] / ticksPerSecond
        }
    }

    /// Sums the interfaces of `/proc/self/net/dev`.
    mutating func parse(network: String) {
        for line in network.split(separator: "\n") {
            guard let colon = line.firstIndex(of: ":") else { continue }
            let fields = line[line.index(after: colon)...].split(separator: " ")
            guard fields.count > 8 else { continue }
            receivedBytes += Double(fields[0]) ?? 0
            sentBytes += Double(fields[8]) ?? 0
        }
    }

    private static func countOpenFiles() -> Double {
        guard let directory = opendir("/proc/self/fd") else { return 0 }
        defer { closedir(directory) }
        var count = 0.0
        while readdir(directory) != nil { count += 1 }
        // Subtract ".", ".." and the descriptor that reads the directory.
        return max(0, count - 3)
    }

    private static func limit(_ resource: __rlimit_resource) -> Double {
        var limit = rlimit()
        guard getrlimit(__rlimit_resource_t(resource.rawValue), &limit) == 0 else { return 0 }
        return Double(limit.rlim_cur)
    }
}

extension MetricRegistry {
    /// Adds the process_* and os_* families; all values of a scrape come from one sample.
    mutating func process(_ statistics: @escaping @Sendable () -> ProcessStatistics) {
        typealias Field = @Sendable (ProcessStatistics) -> Double
        func counter(_ name: String, _ help: String, _ field: @escaping Field) {
            add(name, help, .counter, .computed { field(statistics()) })
        }
        func gauge(_ name: String, _ help: String, _ field: @escaping Field) {
            add(name, help, .gauge, .computed { field(statistics()) })
        }
        counter("process_cpu_seconds_total", "CPU time used.", \.cpuSeconds)
        gauge("process_max_fds", "Maximum number of open file descriptors.", \.maxFiles)
        gauge("process_open_fds", "Files the process has open.", \.openFiles)
        gauge("process_resident_memory_bytes", "Memory in use.", \.residentBytes)
        gauge("process_start_time_seconds", "Start of the process.", \.startSecondsSince1970)
        gauge("process_virtual_memory_bytes", "Address space in use.", \.virtualBytes)
        gauge("process_virtual_memory_max_bytes", "Maximum address space.", \.maxVirtualBytes)
        counter("process_network_receive_bytes_total", "Bytes the host received.", \.receivedBytes)
        counter("process_network_transmit_bytes_total", "Bytes the host sent.", \.sentBytes)
        gauge("os_fd_limit", "Maximum number of open file descriptors.", \.maxFiles)
        gauge("os_fd_used", "Files the process has open.", \.openFiles)
    }
}
