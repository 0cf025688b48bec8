//! Exports the simulator's `getrandom`, because the `getrandom` crate looks it up with `dlsym`.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-link-arg-bins=-Wl,--export-dynamic-symbol=getrandom");
}
