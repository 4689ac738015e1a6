// SnapshotFrames.swift: maps transfer requests and responses to peer connection frames.
// Belongs here: frame kinds. Never here: their order (SnapshotFetch.swift), page encoding (Storage).

internal import Storage

extension SnapshotFetchRequest {
    /// Decodes a frame; nil if it is not a valid fetch request.
    package init?(kind: PeerFrame?, bytes: [UInt8]) {
        switch kind {
        case .pagesRequest:
            guard let request = PageRequest(decoding: bytes) else { return nil }
            self = .pages(request)
        case .snapshotBaseline:
            guard let have = SnapshotBaseline(decoding: bytes) else { return nil }
            self = .state(have)
        default: return nil
        }
    }

    package var frame: (kind: PeerFrame, bytes: [UInt8]) {
        switch self {
        case .pages(let request): (.pagesRequest, request.encoded())
        case .state(let have): (.snapshotBaseline, have.encoded())
        }
    }
}

extension TransferChunk {
    /// Decodes a frame; nil if it is not a valid response chunk.
    package init?(kind: PeerFrame?, bytes: [UInt8]) {
        switch kind {
        case .pageCopies: self = .copies(bytes)
        case .pageCopiesEnd: self = .copiesEnd
        case .snapshotState:
            guard let state = StoreState(decoding: bytes) else { return nil }
            self = .state(state)
        case .snapshotPages: self = .pages(bytes)
        case .snapshotEnd: self = .end
        default: return nil
        }
    }

    package var frame: (kind: PeerFrame, bytes: [UInt8]) {
        switch self {
        case .copies(let bytes): (.pageCopies, bytes)
        case .copiesEnd: (.pageCopiesEnd, [])
        case .state(let state): (.snapshotState, state.encoded())
        case .pages(let bytes): (.snapshotPages, bytes)
        case .end: (.snapshotEnd, [])
        }
    }
}
