//! Exports the simulator's `getrandom`, because the `getrandom` crate looks it up with `dlsym`.

fn main() {
    // Without any such line, a new modification time of any file would run this script again.
    println!("cargo::rerun-if-env-changed=TARGET");
    println!("cargo::rustc-link-arg-bins=-Wl,--export-dynamic-symbol=getrandom");
}
