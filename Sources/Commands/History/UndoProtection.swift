// UndoProtection.swift: the keys that an undo leaves alone unless it is forced.
// Belongs here: the rules for one key. Never here: rules that involve several keys (OwnerProtection.swift).
// Keys need protection because a write to the store bypasses Kubernetes' finalizers, and because a lock's holder does
// not notice that its key is gone.

internal import Etcd

/// Why a key is left alone; the raw values appear in JSON.
enum UndoProtection: String {
    case lease, lock, finalizers, unreadable, binding, definition, owner, dependent, changed
    case reclaimPolicy = "reclaim-policy"
    case leaseEnded = "lease-ended"
    case tooLarge = "too-large"
    case uncertain

    /// The finalizers that the API server adds when an object is deleted.
    private static let deletionFinalizers = [
        "foregroundDeletion", "orphan", "customresourcecleanup.apiextensions.k8s.io",
    ]

    /// Returns nil if the step is safe.
    ///
    /// - Parameters:
    ///   - past: the object that the step writes.
    ///   - present: the object that the key holds now.
    init?(_ step: UndoStep, past: KubernetesObject?, present: KubernetesObject?) {
        if step.action == .recreate {
            guard Self.isLock(step) else { return nil }
            self = .lock
        } else if step.previousLease != 0 {
            self = .lease
        } else if let present {
            guard let found = Self.rule(past: past, present: present) else { return nil }
            self = found
        } else if KubernetesObject.isUnreadable(step.previousValue)
            || KubernetesObject.isRegistered(key: step.key)
        {
            self = .unreadable
        } else {
            return nil
        }
    }

    /// Whether the key is named after its lease, as the keys of etcd's locks and elections are.
    private static func isLock(_ step: UndoStep) -> Bool {
        guard step.lease != 0, let name = step.key.array.split(separator: UInt8(ascii: "/")).last
        else { return false }
        return Int64(String(decoding: name, as: UTF8.self), radix: 16) == step.lease
    }

    private static func rule(past: KubernetesObject?, present: KubernetesObject) -> UndoProtection?
    {
        if let found = finalizerRule(past: past, present: present) { return found }
        if present.reclaimPolicy == "Retain", let past, past.reclaimPolicy != "Retain" {
            return .reclaimPolicy
        }
        let isDefinition = present.kind == "CustomResourceDefinition"
        return isDefinition && past?.uid != present.uid ? .definition : nil
    }

    private static func finalizerRule(past: KubernetesObject?, present: KubernetesObject)
        -> UndoProtection?
    {
        guard !present.finalizers.isEmpty else { return nil }
        guard let past, past.uid == present.uid else { return .finalizers }
        let accounted = past.finalizers + (present.isTerminating ? deletionFinalizers : [])
        guard present.finalizers.allSatisfy(accounted.contains) else { return .finalizers }
        // Kubernetes deletes an object whose owner is gone, and releases a volume whose claim is gone.
        let keepsClaim = present.claim.isEmpty || present.claim == past.claim
        return keepsClaim && past.owners.allSatisfy(present.owners.contains) ? nil : .binding
    }

    /// Whether `--force` overrides this protection in a new plan.
    var yieldsToForce: Bool { ![.leaseEnded, .tooLarge, .uncertain].contains(self) }

    var explanation: String {
        switch self {
        case .lease: "it has a live lease, so it may be a lock or a registration"
        case .finalizers: "it has finalizers, which would be bypassed"
        case .unreadable: "its UID and finalizers cannot be read; it may be encrypted or compressed"
        case .binding: "it has finalizers, and has lost an owner or is bound to another claim"
        case .owner: "it owns an object that is left alone, which Kubernetes would then delete"
        case .dependent: "its owner is left alone, or its earlier owner does not return"
        case .lock: "it is named after its live lease, so it may be a lock that was released"
        case .definition: "it defines a resource, whose objects would no longer be served"
        case .reclaimPolicy: "it would lose the reclaim policy Retain, so its data could be deleted"
        case .changed: "it has changed since the plan was made"
        case .leaseEnded: "its lease has ended"
        case .tooLarge: "it is larger than --max-request-bytes allows"
        case .uncertain: "it has changed, and the interrupted undo may never have written it"
        }
    }
}
