//! Provides the RocksDB library that `librocksdb-sys` links.
//!
//! That crate would compile RocksDB for every profile and build directory. `.cargo/config.toml`
//! prevents this by giving `ROCKSDB_LIB_DIR` an empty default directory, and `compile-rocksdb`
//! compiles the same source once for each machine instead: optimised for release builds, and unoptimised for the others.

use std::env;
use std::error::Error;
use std::process::{Command, Stdio};

/// The value of `ROCKSDB_LIB_DIR` in `.cargo/config.toml`. Any other value names a prebuilt library.
const DEFAULT_LIB_DIR: &str = "/nonexistent";

// Unlike `rerun-if-changed`, this dependency is one that `.ci/cached-build` compares by content.
const _: &str = include_str!("compile-rocksdb");

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-env-changed=ROCKSDB_LIB_DIR");
    println!("cargo::rerun-if-env-changed=CXX");
    if env::var("CARGO_CFG_TARGET_OS")? == "macos" {
        return require_full_syncs();
    }
    if env::var("ROCKSDB_LIB_DIR").as_deref() != Ok(DEFAULT_LIB_DIR) {
        return Ok(());
    }
    if env::var("HOST")? != env::var("TARGET")? {
        // With this variable, `librocksdb-sys` has compiled the library for the target.
        env::var("ROCKSDB_COMPILE").or(Err("set ROCKSDB_COMPILE=1 to cross-compile"))?;
        return Ok(());
    }
    let output = Command::new("./compile-rocksdb")
        .arg(env::var("DEP_ROCKSDB_CARGO_MANIFEST_DIR")?)
        .arg(env::var("PROFILE")?)
        .stderr(Stdio::inherit())
        .output()?;
    if !output.status.success() {
        return Err("cannot compile RocksDB; `make tools` installs a C++ compiler".into());
    }
    let directory = String::from_utf8(output.stdout)?;
    let directory = directory.trim_end();
    println!("cargo::rustc-link-search=native={directory}");
    println!("cargo::rerun-if-changed={directory}/librocksdb.a");
    Ok(())
}

/// Without `F_FULLFSYNC`, a sync on macOS ends in the drive's cache, and a power failure can undo a Raft vote.
fn require_full_syncs() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-env-changed=CXXFLAGS");
    println!("cargo::rerun-if-env-changed=ROCKSDB_COMPILE");
    let has_flag = env::var("CXXFLAGS").is_ok_and(|flags| flags.contains("-DHAVE_FULLFSYNC"));
    if has_flag && env::var("ROCKSDB_COMPILE").as_deref() == Ok("1") {
        return Ok(());
    }
    Err("on macOS, set ROCKSDB_COMPILE=1 and CXXFLAGS=-DHAVE_FULLFSYNC, so that RocksDB's syncs reach the disk".into())
}
