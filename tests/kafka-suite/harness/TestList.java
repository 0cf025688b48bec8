package harness;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Optional;
import java.util.Set;

/** A file of names, in paragraphs that each begin with a comment that gives their reason. */
final class TestList {
    private final Map<String, String> reasons = new LinkedHashMap<>();

    TestList(Path file) throws IOException {
        String reason = "";
        for (String line : Files.readAllLines(file)) {
            if (line.isBlank()) {
                reason = "";
            } else if (line.startsWith("#")) {
                reason += line.substring(1);
            } else if (reason.isEmpty() || reasons.put(line, reason.strip()) != null) {
                throw new IOException(file + " lists " + line + " twice, or without a reason");
            }
        }
    }

    Set<String> names() {
        return reasons.keySet();
    }

    /** Returns whether {@code name} is the test itself, its method or its class. */
    static boolean covers(String name, String test) {
        return test.equals(name) || test.startsWith(name + "[") || test.startsWith(name + ".");
    }

    Optional<String> reason(String test) {
        return names().stream().filter(name -> covers(name, test)).findFirst().map(reasons::get);
    }
}
