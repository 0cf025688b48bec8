package harness;

import java.io.Closeable;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;

/** Replaces a principal builder: accepts plaintext clients, and logs each in at a SASL listener. */
final class Relay implements Closeable {
    private final ServerSocket listener;

    Relay(int port, int brokerPort, String user) throws IOException {
        listener = new ServerSocket(port, 128, InetAddress.getLoopbackAddress());
        inBackground(() -> {
            while (true) {
                Socket client = listener.accept();
                inBackground(() -> serve(client, brokerPort, user));
            }
        });
    }

    private static void serve(Socket client, int brokerPort, String user) throws IOException {
        try (client; Connection broker = new Connection(brokerPort, user)) {
            client.setTcpNoDelay(true);
            inBackground(() -> {
                try (Socket upstream = broker.socket) {
                    client.getInputStream().transferTo(upstream.getOutputStream());
                }
            });
            broker.socket.getInputStream().transferTo(client.getOutputStream());
        }
    }

    private interface SocketTask {
        void run() throws IOException;
    }

    private static void inBackground(SocketTask task) {
        Thread thread = new Thread(() -> {
            try {
                task.run();
            } catch (IOException closed) {
                // Every task ends with the closing of one of its sockets, which the client observes.
            }
        }, "relay");
        thread.setDaemon(true);
        thread.start();
    }

    @Override
    public void close() throws IOException {
        listener.close();
    }
}
