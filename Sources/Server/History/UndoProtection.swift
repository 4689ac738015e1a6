// UndoProtection.swift: the existing keys that an undo leaves alone unless it is forced.
// Belongs here: the rules for one key. Never here: those that involve several (OwnerProtection.swift).
// A write to the store bypasses Kubernetes' finalizers, and a lock's holder does not notice that its key is gone.

internal import Etcd

/// Why a key is left alone; the raw values appear in JSON.
enum UndoProtection: String {
    case lease, finalizers, unreadable, binding, owner, changed

    /// Nil if the step is safe.
    ///
    /// - Parameters:
    ///   - past: the object that the step writes.
    ///   - present: the object that the key holds now.
    init?(_ step: UndoStep, past: KubernetesObject?, present: KubernetesObject?) {
        guard step.action != .recreate else { return nil }
        if step.previousLease != 0 {
            self = .lease
        } else if let present {
            guard let found = Self.rule(past: past, present: present) else { return nil }
            self = found
        } else if KubernetesObject.isUnreadable(step.previousValue) {
            self = .unreadable
        } else {
            return nil
        }
    }

    private static func rule(past: KubernetesObject?, present: KubernetesObject) -> UndoProtection?
    {
        guard !present.finalizers.isEmpty else { return nil }
        guard let past, past.uid == present.uid else { return .finalizers }
        // A deletion adds finalizers of its own, which go when it is undone.
        guard present.isTerminating || present.finalizers.allSatisfy(past.finalizers.contains)
        else {
            return .finalizers
        }
        // Kubernetes deletes an object whose owner is gone, and releases a volume whose claim is.
        let keepsClaim = present.claim.isEmpty || present.claim == past.claim
        return keepsClaim && past.owners.allSatisfy(present.owners.contains) ? nil : .binding
    }

    var explanation: String {
        switch self {
        case .lease: "it has a live lease, so it may be a lock or a registration"
        case .finalizers: "it has finalizers, which would be bypassed"
        case .unreadable: "its UID and finalizers cannot be read; it may be encrypted"
        case .binding: "it has finalizers, and has lost an owner or is bound to another claim"
        case .owner: "it owns an object that is left alone, which Kubernetes would then delete"
        case .changed: "it has changed since the plan was made"
        }
    }
}
