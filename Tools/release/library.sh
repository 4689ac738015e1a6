#!/usr/bin/env bash
# library.sh: uses Martlet's libraries as another project would; `make library`.
# A package depends on Raft by git URL and version, and runs the example of its documentation. Then DocC builds each
# catalog, with warnings as errors.
# Belongs here: these two uses. Never here: tests of what the libraries do.
set -euo pipefail
source "$(dirname "$0")/copy.sh"

version=$(sed -n 's/.* let version = "\(.*\)"/\1/p' Sources/Etcd/Product.swift)
git=(git -c user.name=test -c user.email=test@example.invalid -c commit.gpgSign=false -c tag.gpgSign=false)
git init -q -b main
git add -A
"${git[@]}" commit -qm "Martlet $version"
"${git[@]}" tag "$version"

mkdir -p "$WORK/user/Sources"
cat >"$WORK/user/Package.swift" <<END
// swift-tools-version: 6.2
import PackageDescription
let package = Package(
    name: "user", dependencies: [.package(url: "file://$PWD", from: "$version")],
    targets: [.executableTarget(name: "user", dependencies: [.product(name: "Raft", package: "martlet")])])
END
{
  sed -n '/^import Raft$/,/^```$/{/^```$/!p}' Sources/Raft/Docs.docc/Raft.md
  echo 'var members = ThreeMembers()'
  echo 'print("agreed:", members.agree(on: [1]))'
} >"$WORK/user/Sources/main.swift"
swift run --package-path "$WORK/user" user | tee "$WORK/log"
grep -qx 'agreed: true' "$WORK/log"

for catalog in Sources/*/*.docc; do
  module=$(basename "$(dirname "$catalog")")
  swift build --target "$module" -Xswiftc -emit-symbol-graph -Xswiftc -emit-symbol-graph-dir -Xswiftc "$WORK/symbols"
  mkdir "$WORK/$module"
  cp "$WORK/symbols/$module.symbols.json" "$WORK/$module"
  # Comments describe only the parameters that their names do not explain.
  docc convert "$catalog" --warnings-as-errors --disable-parameters-and-returns-validation \
    --additional-symbol-graph-dir "$WORK/$module" \
    --fallback-display-name "$module" --fallback-bundle-identifier "$module" --output-path "$WORK/$module.doccarchive"
  echo "The documentation of $module has $(find "$WORK/$module.doccarchive/data" -name '*.json' | wc -l) pages."
done
