import static org.apache.kafka.common.config.ConfigResource.Type.BROKER;
import static org.apache.kafka.common.config.ConfigResource.Type.TOPIC;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse.BodyHandlers;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.DescribeClusterOptions;
import org.apache.kafka.clients.admin.DescribeConfigsOptions;
import org.apache.kafka.clients.admin.ListConsumerGroupsOptions;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.ConsumerGroupState;
import org.apache.kafka.common.GroupType;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.SecurityDisabledException;
import org.apache.kafka.common.quota.ClientQuotaAlteration;
import org.apache.kafka.common.quota.ClientQuotaEntity;
import org.apache.kafka.common.quota.ClientQuotaFilter;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Asks for what kafka-ui shows, by the client that it has, and looks at the answers. Prints the pages that work.
 *
 * <p>Keys and versions of the protocol: Overview 18v4 60v1 3v12 55v2; Brokers 60v1 32v4 35v4 44v1; Topics 3v12 75v0 32v4
 * 19v7 37v3 44v1; Messages 0v11 1v17 2v9 21v2 22v4 and a group's; Consumer groups 16v5 10v6 69v0 15v5 9v9 8v9 47v0 42v2;
 * Reassignments 45v0 46v0 75v0; ACLs 29v3; Quotas 48v1 49v1.
 */
public final class KafkaUi {
  private static final int RECORDS = 100;
  private static final ObjectMapper JSON = new ObjectMapper();
  private static final HttpClient HTTP = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();

  private interface Page {
    void open() throws Exception;
  }

  private final Map<String, Object> common;
  private final String topic;
  private final Admin admin;

  private KafkaUi(String servers, String topic) {
    common = Map.of("bootstrap.servers", servers);
    this.topic = topic;
    admin = Admin.create(common);
  }

  public static void main(String[] arguments) throws Exception {
    var ui = new KafkaUi(arguments[1], arguments[2]);
    ui.open("Overview", ui::overview);
    ui.open("Brokers", ui::brokers);
    ui.open("Topics", ui::topics);
    ui.open("Messages", ui::messages);
    ui.open("Consumer groups", ui::groups);
    ui.open("Reassignments", ui::reassignments);
    ui.open("ACLs", ui::acls);
    ui.open("Quotas", ui::quotas);
    ui.open("Schemas", ui::schemas);
    ui.admin.close();
  }

  private void open(String name, Page page) {
    try {
      page.open();
      System.out.println(name);
    } catch (Exception failure) {
      System.err.println(name + ": " + failure);
    }
  }

  private static void check(boolean holds, Object found) {
    if (!holds) throw new IllegalStateException("unexpected: " + found);
  }

  private static void refused(KafkaFuture<?> asked, Class<?> reason) throws Exception {
    try {
      throw new IllegalStateException("not refused: " + asked.get());
    } catch (ExecutionException failure) {
      check(reason.isInstance(failure.getCause()), failure.getCause());
    }
  }

  private Collection<Node> nodes() throws Exception {
    return admin.describeCluster().nodes().get();
  }

  private void overview() throws Exception {
    var cluster = admin.describeCluster(new DescribeClusterOptions().includeAuthorizedOperations(true));
    check(cluster.nodes().get().contains(cluster.controller().get()), cluster.controller().get());
    cluster.authorizedOperations().get();
    var features = admin.describeFeatures().featureMetadata().get().finalizedFeatures();
    // Without it the release is unknown, and half of the pages are hidden.
    check(features.get("metadata.version").maxVersionLevel() >= 1, features);
    var quorum = admin.describeMetadataQuorum().quorumInfo().get();
    check(quorum.voters().stream().anyMatch(it -> it.replicaId() == quorum.leaderId()), quorum);
  }

  private Collection<ConfigEntry> settings(ConfigResource owner) throws Exception {
    var all = new DescribeConfigsOptions().includeSynonyms(true).includeDocumentation(true);
    return admin.describeConfigs(List.of(owner), all).all().get().get(owner).entries();
  }

  private void change(ConfigResource owner, String name, String value) throws Exception {
    var type = value == null ? AlterConfigOp.OpType.DELETE : AlterConfigOp.OpType.SET;
    var change = new AlterConfigOp(new ConfigEntry(name, value), type);
    admin.incrementalAlterConfigs(Map.of(owner, List.of(change))).all().get();
  }

  private void brokers() throws Exception {
    for (Node node : nodes()) {
      var broker = new ConfigResource(BROKER, node.idString());
      var settings = settings(broker);
      check(settings.stream().anyMatch(it -> it.name().equals("log.dirs") && it.isReadOnly()), settings);
      var dirs = admin.describeLogDirs(List.of(node.id())).allDescriptions().get().get(node.id());
      check(dirs.values().stream().allMatch(it -> it.error() == null && it.totalBytes().getAsLong() > 0), dirs);
      change(broker, "log.cleaner.backoff.ms", "14000");
      change(broker, "log.cleaner.backoff.ms", null);
    }
  }

  private void topics() throws Exception {
    var wanted = new NewTopic(topic, Optional.of(2), Optional.empty()).configs(Map.of("retention.ms", "86400000"));
    admin.createTopics(List.of(wanted)).all().get();
    admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(3))).all().get();
    check(admin.listTopics().names().get().contains(topic), topic);
    while (admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions().size() < 3) {}
    var resource = new ConfigResource(TOPIC, topic);
    for (ConfigEntry setting : settings(resource)) {
      // As in Kafka, a default that has no broker-level setting behind it has no synonyms.
      var isDefault = setting.source() == ConfigEntry.ConfigSource.DEFAULT_CONFIG;
      check(setting.documentation() != null && (isDefault || !setting.synonyms().isEmpty()), setting);
      if (setting.name().equals("retention.ms")) {
        check(setting.source() == ConfigEntry.ConfigSource.DYNAMIC_TOPIC_CONFIG, setting);
      }
    }
    change(resource, "retention.ms", null);
  }

  private void messages() throws Exception {
    try (var producer = new KafkaProducer<>(common, new StringSerializer(), new StringSerializer())) {
      for (int number = 0; number < RECORDS; number++) {
        producer.send(new ProducerRecord<>(topic, number % 3, null, "value-" + number));
      }
    }
    var settings = new HashMap<>(common);
    settings.put("auto.offset.reset", "earliest");
    settings.put("group.id", topic);
    try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of(topic));
      for (int left = RECORDS; left > 0; left -= consumer.poll(Duration.ofSeconds(1)).count()) {}
      consumer.commitSync();
      var first = new TopicPartition(topic, 0);
      var found = consumer.offsetsForTimes(Map.of(first, 0L)).get(first);
      check(found.offset() == 0, found);
    }
    var first = new TopicPartition(topic, 0);
    admin.deleteRecords(Map.of(first, RecordsToDelete.beforeOffset(5))).all().get();
    check(offset(first, OffsetSpec.earliest()) == 5 && offset(first, OffsetSpec.latest()) > 30, first);
  }

  private long offset(TopicPartition partition, OffsetSpec which) throws Exception {
    return admin.listOffsets(Map.of(partition, which)).partitionResult(partition).get().offset();
  }

  private void groups() throws Exception {
    var wanted = new ListConsumerGroupsOptions();
    wanted.inStates(Set.of(ConsumerGroupState.EMPTY)).withTypes(Set.of(GroupType.CLASSIC));
    var listed = admin.listConsumerGroups(wanted).all().get().stream().filter(it -> it.groupId().equals(topic));
    var group = listed.findFirst().orElseThrow();
    check(group.state().get() == ConsumerGroupState.EMPTY && group.type().get() == GroupType.CLASSIC, group);
    wanted.inStates(Set.of(ConsumerGroupState.STABLE));
    check(admin.listConsumerGroups(wanted).all().get().stream().noneMatch(it -> it.groupId().equals(topic)), wanted);
    var described = admin.describeConsumerGroups(List.of(topic)).all().get().get(topic);
    check(described.state() == ConsumerGroupState.EMPTY && described.coordinator().port() > 0, described);
    var first = new TopicPartition(topic, 0);
    admin.alterConsumerGroupOffsets(topic, Map.of(first, new OffsetAndMetadata(7))).all().get();
    var offsets = admin.listConsumerGroupOffsets(topic).partitionsToOffsetAndMetadata().get();
    check(offsets.size() == 3 && offsets.get(first).offset() == 7, offsets);
    admin.deleteConsumerGroupOffsets(topic, Set.of(first)).all().get();
    admin.deleteConsumerGroups(List.of(topic)).all().get();
  }

  private void reassignments() throws Exception {
    var first = new TopicPartition(topic, 0);
    var ids = nodes().stream().map(Node::id).sorted().limit(2).toList();
    var target = Optional.of(new NewPartitionReassignment(ids));
    admin.alterPartitionReassignments(Map.of(first, target)).all().get();
    // The next broker that is asked may hear of the move a little later.
    while (!replicas().equals(ids)) admin.listPartitionReassignments().reassignments().get();
  }

  private List<Integer> replicas() throws Exception {
    var described = admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic);
    return described.partitions().get(0).replicas().stream().map(Node::id).toList();
  }

  private void acls() throws Exception {
    refused(admin.describeAcls(AclBindingFilter.ANY).values(), SecurityDisabledException.class);
  }

  private void quotas() throws Exception {
    var user = new ClientQuotaEntity(Map.of(ClientQuotaEntity.USER, "somebody"));
    setProducerQuota(user, 1e6, Map.of(user, Map.of("producer_byte_rate", 1e6)));
    setProducerQuota(user, null, Map.of());
  }

  /** Sends the requests of kafka-ui's own registry client, which is generated from an OpenAPI description. */
  private void schemas() throws Exception {
    var subject = topic + "-value";
    var versions = "/subjects/" + subject + "/versions";
    var global = registry("GET", "/config", null, 200);
    check(global.path("compatibilityLevel").asText().equals("BACKWARD"), global);
    registry("POST", versions, avro("int"), 200);
    var compatibility = "/compatibility" + versions + "/latest?verbose=true";
    for (var type : List.of("long", "string")) {
      var verdict = registry("POST", compatibility, avro(type), 200);
      check(verdict.get("is_compatible").asBoolean() == type.equals("long"), verdict);
    }
    registry("POST", versions, avro("string"), 409);
    registry("POST", versions, avro("undefined"), 422);
    var id = registry("POST", versions, avro("long"), 200).get("id");

    var subjects = JSON.convertValue(registry("GET", "/subjects?deleted=false", null, 200), List.class);
    check(subjects.contains(subject), subjects);
    var numbers = registry("GET", versions, null, 200);
    check(numbers.toString().equals("[1,2]"), numbers);
    var latest = registry("GET", versions + "/latest?deleted=false", null, 200);
    check(latest.get("id").equals(id) && latest.get("version").asInt() == 2, latest);
    check(latest.get("subject").asText().equals(subject) && latest.get("schema").asText().equals("\"long\""), latest);

    var config = "/config/" + subject;
    check(registry("GET", config + "?defaultToGlobal=true", null, 200).equals(global), config);
    registry("PUT", config, Map.of("compatibility", "FULL"), 200);
    var own = registry("GET", config + "?defaultToGlobal=true", null, 200);
    check(own.path("compatibilityLevel").asText().equals("FULL"), own);
    registry("DELETE", versions + "/latest?permanent=false", null, 200);
    registry("DELETE", "/subjects/" + subject + "?permanent=false", null, 200);
    registry("GET", versions + "/latest?deleted=false", null, 404);
  }

  private static Map<String, Object> avro(String type) {
    return Map.of("schema", "\"" + type + "\"", "schemaType", "AVRO", "references", List.of());
  }

  /** Sends a request to the schema registry, checks the status of the response, and returns its body. */
  private static JsonNode registry(String method, String path, Object body, int status) throws Exception {
    var url = URI.create(System.getenv("REGISTRY_URLS").split(",")[0] + path);
    var request = HttpRequest.newBuilder(url).header("Accept", "application/json");
    if (body == null) {
      request.method(method, BodyPublishers.noBody());
    } else {
      request.header("Content-Type", "application/json");
      request.method(method, BodyPublishers.ofString(JSON.writeValueAsString(body)));
    }
    var response = HTTP.send(request.build(), BodyHandlers.ofString());
    check(response.statusCode() == status, response + " " + response.body());
    return JSON.readTree(response.body());
  }

  /** Sets the quota, or removes it if the rate is null, and waits until a broker lists the expected quotas. */
  private void setProducerQuota(ClientQuotaEntity entity, Double rate, Map<?, ?> expected) throws Exception {
    var change = new ClientQuotaAlteration(entity, List.of(new ClientQuotaAlteration.Op("producer_byte_rate", rate)));
    admin.alterClientQuotas(List.of(change)).all().get();
    while (!admin.describeClientQuotas(ClientQuotaFilter.all()).entities().get().equals(expected)) {}
  }
}
