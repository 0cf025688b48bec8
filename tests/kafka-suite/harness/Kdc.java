package harness;

import java.io.File;
import java.io.IOException;
import java.net.InetAddress;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Properties;
import java.util.Set;

/**
 * Replaces Kafka's {@code MiniKdc} with MIT's KDC. All tests of a worker share one, because the JVM reads
 * {@code krb5.conf} only once.
 */
public class Kdc {
    static final String CONFIG_PROPERTY = "java.security.krb5.conf";
    private static final String PROGRAMS = "/usr/sbin/";
    private static final Set<String> PRINCIPALS = new HashSet<>();
    private static Path directory;

    public Kdc(Properties config, File workDirectory) {
    }

    public static Properties createConfig() {
        return new Properties();
    }

    public void start() throws IOException, InterruptedException {
        if (System.getProperty(CONFIG_PROPERTY) != null) {
            return;
        }
        directory = Files.createTempDirectory("kdc");
        int port = Ports.reserveForWorker();
        Path config = Files.writeString(directory.resolve("krb5.conf"), """
            [libdefaults]
            default_realm = EXAMPLE.COM
            dns_lookup_kdc = false
            dns_lookup_realm = false
            dns_canonicalize_hostname = false
            rdns = false
            udp_preference_limit = 1
            [realms]
            EXAMPLE.COM = {
                kdc = 127.0.0.1:%d
            }
            """.formatted(port));
        Files.writeString(directory.resolve("kdc.conf"), """
            [kdcdefaults]
            kdc_listen = 127.0.0.1:%1$d
            kdc_tcp_listen = 127.0.0.1:%1$d
            [logging]
            default = FILE:%2$s/kdc.log
            [realms]
            EXAMPLE.COM = {
                database_name = %2$s/principals
                key_stash_file = %2$s/stash
            }
            """.formatted(port, directory));
        run("kdb5_util", "create", "-s", "-P", "master");
        Process process = spawn("krb5kdc", "-n");
        Worker.report("process", Long.toString(process.pid()));
        while (!isListening(port)) {
            if (!process.isAlive()) {
                throw new IOException("krb5kdc exited: " + Files.readString(directory.resolve("output")));
            }
            Thread.sleep(20);
        }
        System.setProperty(CONFIG_PROPERTY, config.toString());
    }

    /** Replaces {@code keytab} with one that has the keys of {@code principals}. */
    public void createPrincipal(File keytab, List<String> principals) throws IOException, InterruptedException {
        Files.deleteIfExists(keytab.toPath());
        for (String principal : principals) {
            if (PRINCIPALS.add(principal)) {
                run("kadmin.local", "-p", "admin", "addprinc", "-randkey", principal);
            }
            run("kadmin.local", "-p", "admin", "ktadd", "-norandkey", "-k", keytab.getPath(), principal);
        }
    }

    /** Does nothing, because the KDC ends with its worker. */
    public void stop() {
    }

    private static boolean isListening(int port) {
        try {
            new Socket(InetAddress.getLoopbackAddress(), port).close();
            return true;
        } catch (IOException notListening) {
            return false;
        }
    }

    private static void run(String program, String... arguments) throws IOException, InterruptedException {
        if (spawn(program, arguments).waitFor() != 0) {
            throw new IOException(program + " failed: " + Files.readString(directory.resolve("output")));
        }
    }

    private static Process spawn(String program, String... arguments) throws IOException {
        List<String> command = new ArrayList<>(List.of(arguments));
        command.add(0, PROGRAMS + program);
        ProcessBuilder builder = new ProcessBuilder(command);
        builder.environment().put("KRB5_CONFIG", directory.resolve("krb5.conf").toString());
        builder.environment().put("KRB5_KDC_PROFILE", directory.resolve("kdc.conf").toString());
        return builder.redirectErrorStream(true).redirectOutput(directory.resolve("output").toFile()).start();
    }
}
