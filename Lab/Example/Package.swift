// swift-tools-version: 6.2
import PackageDescription

// WORLD=server adds the simulator, which takes minutes to build.
let products = ["Raft", "Lab"] + (Context.environment["WORLD"] == "server" ? ["Simulation"] : [])

let package = Package(
    name: "my-detector",
    dependencies: [.package(name: "martlet", path: "../..")],
    targets: [
        .executableTarget(
            name: "my-detector",
            dependencies: products.map { .product(name: $0, package: "martlet") }, path: "Sources")
    ])
