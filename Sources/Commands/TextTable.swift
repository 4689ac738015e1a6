// TextTable.swift: human-readable tables with aligned columns.
// Belongs here: widths and padding. Never here: tables for scripts (RowText.swift).

/// Lays out tables, and escapes control characters in their cells.
enum TextTable {
    private static let gap = 2
    /// Columns are not truncated below this width.
    private static let widthMin = 12

    /// Returns one line per row; if a row has fewer cells than the first row, its last cell spans the other columns.
    ///
    /// - Parameter widthMax: the widest columns are shortened until the lines fit.
    static func lines(_ rows: [[String]], widthMax: Int = .max) -> [String] {
        let rows = rows.map { $0.map(RowText.line) }
        var widths = Array(repeating: 0, count: rows.first?.count ?? 0)
        for row in rows {
            for (column, cell) in zip(
                widths.indices, row.count < widths.count ? row.dropLast() : row)
            {
                widths[column] = min(max(widths[column], cell.count), widthMax)
            }
        }
        while widths.reduce(-gap, { $0 + $1 + gap }) > widthMax,
            let widest = widths.indices.max(by: { widths[$0] < widths[$1] }),
            widths[widest] > widthMin
        {
            widths[widest] -= 1
        }
        return rows.map { row in
            zip(row, widths).enumerated().map { column, part in
                let (cell, width) = part
                let isLast = column == row.count - 1
                if isLast, row.count < widths.count { return cell }
                let shown = cell.count > width ? cell.prefix(width - 1) + "…" : cell
                return isLast
                    ? shown : shown + String(repeating: " ", count: width + gap - shown.count)
            }.joined()
        }
    }
}
