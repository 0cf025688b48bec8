import java.util.List;
import java.util.function.Supplier;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

/** Starts an image with both of Testcontainers' Kafka classes, and prints a record from each: StartContainers IMAGE CGROUP */
public class StartContainers {
    public static void main(String[] arguments) throws Exception {
        DockerImageName image = DockerImageName.parse(arguments[0]);
        try (var kafka = new KafkaContainer(image.asCompatibleSubstituteFor("apache/kafka"))) {
            roundTrip(kafka, kafka::getBootstrapServers, arguments[1]);
        }
        try (var kafka = new ConfluentKafkaContainer(image.asCompatibleSubstituteFor("confluentinc/cp-kafka"))) {
            roundTrip(kafka, kafka::getBootstrapServers, arguments[1]);
        }
    }

    private static void roundTrip(GenericContainer<?> container, Supplier<String> bootstrap, String cgroup) throws Exception {
        container.withCreateContainerCmdModifier(command -> command.getHostConfig().withCgroupParent(cgroup));
        container.start();
        List<String> values = List.of(container.getClass().getSimpleName());
        RoundTrip.run(bootstrap.get(), "created-automatically", 1, values).forEach(System.out::println);
    }
}
