package harness;

import java.io.File;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.stream.Collectors;
import kafka.cluster.Partition;
import kafka.server.ReplicaManager;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.DescribeConfigsRequestData;
import org.apache.kafka.common.message.DescribeConfigsRequestData.DescribeConfigsResource;
import org.apache.kafka.common.message.DescribeConfigsResponseData.DescribeConfigsResult;
import org.apache.kafka.common.message.DescribeLogDirsRequestData;
import org.apache.kafka.common.message.DescribeLogDirsResponseData.DescribeLogDirsResult;
import org.apache.kafka.common.message.ListOffsetsRequestData.ListOffsetsPartition;
import org.apache.kafka.common.message.ListOffsetsRequestData.ListOffsetsTopic;
import org.apache.kafka.common.message.ListOffsetsResponseData.ListOffsetsPartitionResponse;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponsePartition;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.DescribeConfigsRequest;
import org.apache.kafka.common.requests.DescribeConfigsResponse;
import org.apache.kafka.common.requests.DescribeLogDirsRequest;
import org.apache.kafka.common.requests.DescribeLogDirsResponse;
import org.apache.kafka.common.requests.ListOffsetsRequest;
import org.apache.kafka.common.requests.ListOffsetsResponse;
import org.apache.kafka.storage.internals.log.LogConfig;
import org.apache.kafka.storage.internals.log.LogManager;
import org.apache.kafka.storage.internals.log.UnifiedLog;
import scala.Option;
import scala.jdk.javaapi.OptionConverters;

/** Answers a test's questions about a broker's replicas with DescribeLogDirs, DescribeConfigs and ListOffsets requests. */
final class ReplicaView {
    private record Replica(String directory, long size) {}

    private final Broker broker;

    ReplicaView(Broker broker) {
        this.broker = broker;
    }

    LogManager logManager() {
        return new View<>(LogManager.class)
            .with("getLog", call -> log(call.getArgument(0), call.getArguments().length > 1 && call.<Boolean>getArgument(1)))
            .with("liveLogDirs", call -> directories().stream()
                .filter(it -> it.errorCode() == Errors.NONE.code()).map(it -> new File(it.logDir())).toList())
            .build();
    }

    ReplicaManager replicaManager() {
        return new View<>(ReplicaManager.class)
            .with("logManager", call -> logManager())
            .with("metadataCache", call -> broker.metadataCache())
            .with("localLog", call -> OptionConverters.toScala(log(call.getArgument(0), false)))
            .with("onlinePartition", call -> OptionConverters.toScala(
                log(call.getArgument(0), false).map(log -> partition(call.getArgument(0), log))))
            .build();
    }

    private Partition partition(TopicPartition id, UnifiedLog log) {
        return new View<>(Partition.class)
            .with("getLeaderEpoch", call -> state(id).leaderEpoch())
            .with("leaderReplicaIdOpt", call -> Option.apply(state(id).leaderId()).filter(it -> it >= 0))
            .with("leaderLogIfLocal", call -> state(id).leaderId() == broker.id
                && listOffset(id, ListOffsetsRequest.LATEST_TIMESTAMP).errorCode() == Errors.NONE.code()
                ? Option.apply(log) : Option.empty())
            .build();
    }

    private MetadataResponsePartition state(TopicPartition id) throws IOException {
        return broker.metadata.partition(id.topic(), id.partition()).orElseThrow();
    }

    private Optional<UnifiedLog> log(TopicPartition id, boolean isFuture) throws IOException {
        return replica(id, isFuture).map(found -> new View<>(UnifiedLog.class)
            .with("dir", call -> new File(replica(id, isFuture).orElseThrow().directory(), id.toString()))
            .with("parentDir", call -> replica(id, isFuture).orElseThrow().directory())
            .with("size", call -> replica(id, isFuture).orElseThrow().size())
            .with("logStartOffset", call -> offset(id, ListOffsetsRequest.EARLIEST_TIMESTAMP))
            .with("config", call -> config(id.topic()))
            .with("localLogStartOffset", call -> offset(id, ListOffsetsRequest.EARLIEST_LOCAL_TIMESTAMP))
            .with("logEndOffset", call -> offset(id, ListOffsetsRequest.LATEST_TIMESTAMP))
            .build());
    }

    private LogConfig config(String topic) throws IOException {
        DescribeConfigsResource resource = new DescribeConfigsResource()
            .setResourceType(ConfigResource.Type.TOPIC.id()).setResourceName(topic).setConfigurationKeys(null);
        DescribeConfigsRequest request = new DescribeConfigsRequest(new DescribeConfigsRequestData().setResources(List.of(resource)), (short) 4);
        DescribeConfigsResult result = broker.send(request, DescribeConfigsResponse.class).data().results().get(0);
        Errors.forCode(result.errorCode()).maybeThrow();
        return new LogConfig(result.configs().stream().filter(it -> it.value() != null)
            .collect(Collectors.toMap(it -> it.name(), it -> it.value())));
    }

    private List<DescribeLogDirsResult> directories() throws IOException {
        if (broker.isShutdown()) {
            return List.of();
        }
        DescribeLogDirsRequest request = new DescribeLogDirsRequest(new DescribeLogDirsRequestData().setTopics(null), (short) 4);
        return broker.send(request, DescribeLogDirsResponse.class).data().results();
    }

    private Optional<Replica> replica(TopicPartition id, boolean isFuture) throws IOException {
        return directories().stream().flatMap(directory -> directory.topics().stream()
            .filter(topic -> topic.name().equals(id.topic()))
            .flatMap(topic -> topic.partitions().stream())
            .filter(it -> it.partitionIndex() == id.partition() && it.isFutureKey() == isFuture)
            .map(it -> new Replica(directory.logDir(), it.partitionSize()))).findAny();
    }

    private long offset(TopicPartition id, long timestamp) throws IOException {
        ListOffsetsPartitionResponse response = listOffset(id, timestamp);
        Errors.forCode(response.errorCode()).maybeThrow();
        return response.offset();
    }

    /** Uses the replica id with which Kafka's followers respond too. */
    private ListOffsetsPartitionResponse listOffset(TopicPartition id, long timestamp) throws IOException {
        ListOffsetsPartition partition = new ListOffsetsPartition().setPartitionIndex(id.partition()).setTimestamp(timestamp);
        ListOffsetsRequest request = ListOffsetsRequest.Builder.forReplica((short) 8, ListOffsetsRequest.DEBUGGING_REPLICA_ID)
            .setTargetTimes(List.of(new ListOffsetsTopic().setName(id.topic()).setPartitions(List.of(partition))))
            .build((short) 8);
        return broker.send(request, ListOffsetsResponse.class).topics().get(0).partitions().get(0);
    }
}
