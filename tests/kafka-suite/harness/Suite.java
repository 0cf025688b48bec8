package harness;

import java.io.IOException;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.stream.IntStream;

/** The command line: selects tests, distributes them to workers, and compares the results with the expected ones. */
public final class Suite {
    private static final String USAGE = """
        usage: tests/kafka-suite/check [OPTION...] [CLASS | CLASS.METHOD]...
          --get            only install Kafka's jars and build the harness
          --short          run the tests in short.txt
          --list           print the selected methods instead of running them
          --workers N      run N tests at once (default: the number of processors, at most 8)
          --timeout N      end a test after N seconds (default: 300)
          --results DIR    write results.tsv and the logs of failed tests there""";

    private final Path lists = Path.of(System.getProperty("suite.lists"));
    private final TestList expectedFailures = new TestList(lists.resolve("expected-failures.txt"));
    private final List<String> names = new ArrayList<>();
    private final List<String> surprises = new ArrayList<>();
    private Path results = Path.of(System.getProperty("suite.results"));
    private int workers = Math.min(8, Runtime.getRuntime().availableProcessors());
    private int timeoutSeconds = 300;
    private boolean onlyLists;
    private int passed;
    private int failed;
    private int skipped;

    private Suite(String[] arguments) throws IOException {
        for (var rest = List.of(arguments).iterator(); rest.hasNext();) {
            String argument = rest.next();
            switch (argument) {
                case "--short" -> names.addAll(new TestList(lists.resolve("short.txt")).names());
                case "--help" -> {
                    System.out.println(USAGE);
                    System.exit(0);
                }
                case "--list" -> onlyLists = true;
                case "--workers" -> workers = Integer.parseInt(rest.next());
                case "--timeout" -> timeoutSeconds = Integer.parseInt(rest.next());
                case "--results" -> results = Path.of(rest.next()).toAbsolutePath();
                default -> names.add(argument);
            }
        }
    }

    public static void main(String[] arguments) throws Exception {
        System.exit(new Suite(arguments).run());
    }

    private boolean isSelected(String test) {
        return names.isEmpty() || names.stream().anyMatch(name -> TestList.covers(name, test) || TestList.covers(test, name));
    }

    private int run() throws Exception {
        List<Selection.Method> methods = new ArrayList<>(Selection.methods(new TestList(lists.resolve("classes.txt")).names()
            .stream().filter(it -> isSelected(Selection.simpleName(it))).toList()));
        TestList excluded = new TestList(lists.resolve("excluded.txt"));
        for (List<String> listed : List.of(names, List.copyOf(expectedFailures.names()), List.copyOf(excluded.names()))) {
            for (String name : listed) {
                if (isSelected(name) && methods.stream().noneMatch(it -> TestList.covers(name, it.name()) || TestList.covers(it.name(), name))) {
                    System.err.println("there is no test " + name + "\n" + USAGE);
                    return 2;
                }
            }
        }
        methods.removeIf(it -> !isSelected(it.name()));
        if (onlyLists) {
            methods.stream().filter(it -> excluded.reason(it.name()).isEmpty()).forEach(it -> System.out.println(it.name()));
            return 0;
        }
        Files.createDirectories(results);
        try (PrintStream table = new PrintStream(results.resolve("results.tsv").toFile())) {
            Queue<Selection.Method> queue = new ConcurrentLinkedQueue<>();
            for (Selection.Method method : methods) {
                excluded.reason(method.name()).ifPresentOrElse(
                    reason -> record(new WorkerProcess.Result(method.name(), "skipped", 0, reason), table), () -> queue.add(method));
            }
            List<Callable<Void>> tasks = IntStream.range(0, workers).<Callable<Void>>mapToObj(it -> () -> work(it, queue, table)).toList();
            for (Future<Void> task : Executors.newCachedThreadPool().invokeAll(tasks)) {
                task.get();
            }
        }
        surprises.forEach(System.out::println);
        System.out.println(surprises.size() + " results differ from expected-failures.txt; the details are in " + results);
        System.out.println(passed + " passed, " + failed + " failed, " + skipped + " skipped");
        return surprises.isEmpty() && passed + failed > 0 ? 0 : 1;
    }

    private Void work(int number, Queue<Selection.Method> queue, PrintStream table) throws IOException {
        while (!queue.isEmpty()) {
            try (WorkerProcess worker = new WorkerProcess(results, number)) {
                Selection.Method method = queue.poll();
                while (method != null && worker.run(method, timeoutSeconds, result -> record(result, table))) {
                    method = queue.poll();
                }
            }
        }
        return null;
    }

    private synchronized void record(WorkerProcess.Result result, PrintStream table) {
        table.println(String.join("\t", result.name(), result.outcome(), Long.toString(result.seconds()), result.detail()));
        boolean isListed = expectedFailures.reason(result.name()).isPresent();
        String verdict = result.outcome();
        switch (result.outcome()) {
            case "skipped" -> skipped++;
            case "passed" -> {
                passed++;
                if (isListed) {
                    verdict = "PASSED UNEXPECTEDLY";
                    surprises.add(verdict + " " + result.name());
                }
            }
            default -> {
                failed++;
                boolean isExpected = isListed && result.outcome().equals("failed");
                verdict = isExpected ? "failed as expected" : "FAILED";
                if (!isExpected) {
                    surprises.add(verdict + " " + result.name() + ": " + result.detail());
                }
            }
        }
        System.out.println(verdict + " " + result.name() + " (" + result.seconds() + " s)");
    }
}
