import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.kafka.common.utils.internals.Exit;

/**
 * Runs main classes one after another in one JVM, because starting a JVM takes longer than most checks. Each line of
 * the input is a request in JSON, and each line of the output after the first is its result.
 */
public final class Launcher {
  public record Request(String main, String[] arguments, String input, String settings) {}

  public record Result(int code, String output, String errors) {}

  /** Unwinds a tool that would have ended the JVM. */
  private static final class Exited extends Error {}

  public static void main(String[] arguments) throws Exception {
    var json = new ObjectMapper();
    var requests = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    var results = System.out;
    results.println("ready");
    for (String line = requests.readLine(); line != null; line = requests.readLine()) {
      results.println(json.writeValueAsString(run(json.readValue(line, Request.class))));
    }
  }

  private static Result run(Request request) throws ReflectiveOperationException {
    var output = new ByteArrayOutputStream();
    var errors = new ByteArrayOutputStream();
    System.setIn(new ByteArrayInputStream(request.input().getBytes(StandardCharsets.UTF_8)));
    System.setOut(new PrintStream(output));
    System.setErr(new PrintStream(errors));
    System.setProperty("CLIENT_SETTINGS", request.settings());

    // A tool may catch Exited and exit again, so only the first code counts.
    var code = new AtomicReference<Integer>();
    Exit.setExitProcedure((status, message) -> {
      code.compareAndSet(null, status);
      throw new Exited();
    });
    try {
      Class.forName(request.main()).getMethod("main", String[].class).invoke(null, (Object) request.arguments());
      code.compareAndSet(null, 0);
    } catch (InvocationTargetException failure) {
      if (code.compareAndSet(null, 1)) failure.getCause().printStackTrace();
    }
    return new Result(code.get(), output.toString(), errors.toString());
  }
}
