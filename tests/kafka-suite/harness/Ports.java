package harness;

import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.ServerSocket;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** The loopback ports of one worker, reserved by the rule in tests/support/src/ports.rs. */
public final class Ports {
    private static final int FIRST = 10_000;
    private static final int END = 32_000;
    private static final int BLOCK_PORTS = 100;
    /** Several blocks, so that a client that a test leaks does not soon meet a later cluster. */
    private static final int BLOCKS = 3;

    private static final List<ServerSocket> RESERVATIONS = new ArrayList<>();
    private static final List<Integer> OWN = new ArrayList<>();
    private static final Map<String, Integer> ASSIGNED = new HashMap<>();
    private static int next;

    private Ports() {}

    static synchronized void reserve() throws IOException {
        for (int first = FIRST; first < END && RESERVATIONS.size() < BLOCKS; first += BLOCK_PORTS) {
            ServerSocket reservation = bind(first);
            if (reservation == null) {
                continue;
            }
            RESERVATIONS.add(reservation);
            for (int port = first + 1; port < first + BLOCK_PORTS; port++) {
                try (ServerSocket probe = bind(port)) {
                    if (probe != null) {
                        OWN.add(port);
                    }
                }
            }
        }
        if (OWN.isEmpty()) {
            throw new IOException("no block of ports is free between " + FIRST + " and " + END);
        }
    }

    /** Returns null if the port is in use. */
    private static ServerSocket bind(int port) {
        try {
            return new ServerSocket(port, 1, InetAddress.getLoopbackAddress());
        } catch (IOException inUse) {
            return null;
        }
    }

    /** Returns the port of a node's listener, which stays the same until the test ends. */
    public static synchronized int of(int node, String listener) {
        return ASSIGNED.computeIfAbsent(node + listener, key -> OWN.get(next++ % OWN.size()));
    }

    /** Returns a port that no test gets for as long as the worker runs. */
    static synchronized int reserveForWorker() {
        return OWN.remove(OWN.size() - 1);
    }

    public static synchronized void swap(int node, int other, String listener) {
        ASSIGNED.put(node + listener, ASSIGNED.put(other + listener, of(node, listener)));
    }

    static synchronized void release() {
        ASSIGNED.clear();
    }

    /** Keeps Kafka's clients from connecting to anything but the current test's nodes. */
    public static synchronized void requireOwn(InetSocketAddress address) throws IOException {
        boolean isLoopback = InetAddress.getLoopbackAddress().equals(address.getAddress());
        if (!isLoopback || !ASSIGNED.containsValue(address.getPort())) {
            throw new IOException(address + " is outside the test's cluster");
        }
    }
}
