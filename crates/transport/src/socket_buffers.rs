//! [`SocketBuffers`]: fixed sizes for the kernel's buffers of a connection.

use std::io;

use socket2::{Domain, SockRef, Socket, Type};

/// The sizes in bytes. Without one, the kernel adapts that buffer to each connection.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SocketBuffers {
    /// `SO_SNDBUF`.
    pub send: Option<usize>,
    /// `SO_RCVBUF`.
    pub receive: Option<usize>,
}

impl SocketBuffers {
    /// Drops each size that the kernel would reduce, and logs a warning. A fixed size turns the kernel's
    /// adaptation off, so the buffer would end up smaller than without the setting.
    #[must_use]
    pub fn within_kernel_limits(self) -> Self {
        if self == Self::default() {
            return self;
        }
        let granted = self.granted().unwrap_or(self);
        let check = |wanted: Option<usize>, granted: Option<usize>, limit: &str| {
            if wanted <= granted {
                return wanted;
            }
            tracing::warn!(
                bytes = wanted,
                "a socket buffer exceeds {limit}, so the kernel sizes it instead; raise that limit"
            );
            None
        };
        Self {
            send: check(self.send, granted.send, "net.core.wmem_max"),
            receive: check(self.receive, granted.receive, "net.core.rmem_max"),
        }
    }

    /// Returns the sizes that a new socket gets when it requests these.
    fn granted(self) -> io::Result<Self> {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
        self.apply(&SockRef::from(&socket))?;
        // Linux reports twice the size, because it adds space for its bookkeeping.
        let factor = if cfg!(target_os = "linux") { 2 } else { 1 };
        Ok(Self {
            send: Some(socket.send_buffer_size()? / factor),
            receive: Some(socket.recv_buffer_size()? / factor),
        })
    }

    pub(crate) fn apply(self, socket: &SockRef<'_>) -> io::Result<()> {
        if let Some(bytes) = self.send {
            socket.set_send_buffer_size(bytes)?;
        }
        if let Some(bytes) = self.receive {
            socket.set_recv_buffer_size(bytes)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn size_beyond_the_kernels_limit_is_left_to_the_kernel() {
        let buffers = SocketBuffers {
            send: Some(1 << 30),
            receive: Some(40_000),
        };
        let expected = SocketBuffers {
            send: None,
            ..buffers
        };
        assert_eq!(buffers.within_kernel_limits(), expected);
    }

    #[tokio::test]
    async fn accepted_connection_inherits_the_sizes_of_its_listener() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let buffers = SocketBuffers {
            send: Some(50_000),
            receive: Some(40_000),
        };
        buffers.apply(&SockRef::from(&listener)).unwrap();
        let address = listener.local_addr().unwrap();
        let (_client, accepted) = tokio::join!(TcpStream::connect(address), listener.accept());
        let accepted = accepted.unwrap().0;
        let socket = SockRef::from(&accepted);
        assert_eq!(socket.send_buffer_size().unwrap(), 100_000);
        assert_eq!(socket.recv_buffer_size().unwrap(), 80_000);
    }
}
