//! `counted-broker --config FILE`: a broker that counts its allocations, for the tests of what a request costs.
//!
//! It listens on a Unix socket beside FILE, with the extension `counts`. It responds to each byte with the number of
//! allocations so far, as a big-endian `u64`.

use std::alloc::System;
use std::io::{self, Read as _, Write as _};
use std::os::unix::net::UnixListener;
use std::path::PathBuf;

use anyhow::{Context as _, Result};
use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};
use trimaran_broker::server::config::BrokerConfig;
use trimaran_broker::server::{self, ReadinessProbe, logging};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

fn main() -> Result<()> {
    let file = std::env::args_os().nth(2).map(PathBuf::from);
    let file = file.context("usage: counted-broker --config FILE")?;
    let config = BrokerConfig::load(&file, &[])?;
    logging::start(&config.logging)?;
    let listener = UnixListener::bind(file.with_extension("counts"))?;
    std::thread::spawn(move || serve_counts(&listener));
    Ok(server::run(config, &ReadinessProbe::default())?)
}

fn serve_counts(listener: &UnixListener) -> io::Result<()> {
    let (mut stream, _) = listener.accept()?;
    loop {
        stream.read_exact(&mut [0])?;
        let stats = ALLOCATOR.stats();
        stream.write_all(&((stats.allocations + stats.reallocations) as u64).to_be_bytes())?;
    }
}
