package harness;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.List;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.TestPlan;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/** Finds the test methods that need a cluster. */
final class Selection {
    /** A method's name in the lists, {@code Class.method}, and its id in JUnit. */
    record Method(String name, String id) {}

    private Selection() {}

    static String simpleName(String className) {
        return className.substring(className.lastIndexOf('.') + 1);
    }

    static List<Method> methods(List<String> classes) {
        TestPlan plan = LauncherFactory.create().discover(LauncherDiscoveryRequestBuilder.request()
            .selectors(classes.stream().map(DiscoverySelectors::selectClass).toList())
            .configurationParameter("junit.platform.discovery.issue.failure.phase", "discovery")
            .build());
        List<Method> methods = new ArrayList<>();
        for (TestIdentifier engine : plan.getRoots()) {
            for (TestIdentifier test : plan.getDescendants(engine)) {
                if (test.getSource().orElse(null) instanceof MethodSource source && needsCluster(source)) {
                    methods.add(new Method(simpleName(source.getClassName()) + "." + source.getMethodName(), test.getUniqueId()));
                }
            }
        }
        methods.sort(Comparator.comparing(Method::name));
        return methods;
    }

    /** In a class that marks its cluster tests, the other methods are unit tests of Kafka. */
    private static boolean needsCluster(MethodSource source) {
        return isMarked(source.getJavaMethod())
            || Arrays.stream(source.getJavaClass().getDeclaredMethods()).noneMatch(Selection::isMarked);
    }

    private static boolean isMarked(java.lang.reflect.Method method) {
        return Arrays.stream(method.getAnnotations())
            .anyMatch(it -> it.annotationType().getName().startsWith("org.apache.kafka.common.test.api.Cluster"));
    }
}
