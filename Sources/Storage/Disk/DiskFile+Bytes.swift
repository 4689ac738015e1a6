// DiskFile+Bytes.swift: reads and writes byte arrays, for cold paths that do not need raw pointers.
// Belongs here: conversions that keep DiskError as the error type. Never here: formats, caching.

extension DiskFile {
    package func write(_ bytes: [UInt8], at offset: UInt64) throws(DiskError) {
        try bytes.withUnsafeBufferPointer { (all) throws(DiskError) in
            try write(UnsafeRawBufferPointer(all), at: offset)
        }
    }

    /// Fills `bytes` from `offset`; shortens the array if the file ends first.
    package func read(into bytes: inout [UInt8], at offset: UInt64) throws(DiskError) {
        let wanted = bytes.count
        let count = try bytes.withUnsafeMutableBufferPointer { (all) throws(DiskError) in
            try read(into: UnsafeMutableRawBufferPointer(all), at: offset)
        }
        bytes.removeLast(wanted - count)
    }
}
