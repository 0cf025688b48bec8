package harness;

import java.io.IOException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.stream.Collectors;
import kafka.raft.KafkaRaftManager;
import kafka.server.SharedServer;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.DescribeQuorumResponseData;
import org.apache.kafka.common.message.MetadataResponseData;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponsePartition;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponseTopic;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.requests.DescribeQuorumRequest;
import org.apache.kafka.common.requests.DescribeQuorumResponse;
import org.apache.kafka.common.requests.MetadataRequest;
import org.apache.kafka.common.requests.MetadataResponse;
import org.apache.kafka.image.loader.MetadataLoader;
import org.apache.kafka.metadata.KRaftMetadataCache;
import org.apache.kafka.metadata.LeaderAndIsr;
import org.apache.kafka.metadata.LeaderRecoveryState;
import org.apache.kafka.raft.KafkaRaftClient;
import org.apache.kafka.raft.LeaderAndEpoch;
import org.apache.kafka.raft.LogOffsetMetadata;
import org.apache.kafka.raft.RaftLog;

/** Answers a test's questions about a broker's metadata with Metadata and DescribeQuorum requests. */
public final class MetadataView {
    private final Broker broker;
    private volatile MetadataResponseData latest = new MetadataResponseData();

    MetadataView(Broker broker) {
        this.broker = broker;
    }

    /** Returns the broker's metadata, or the last that it had if it has stopped. */
    MetadataResponseData current() throws IOException {
        if (!broker.isShutdown()) {
            latest = broker.send(MetadataRequest.Builder.allTopics().build((short) 12), MetadataResponse.class).data();
        }
        return latest;
    }

    Map<String, Uuid> topicIds() throws IOException {
        return current().topics().stream().collect(Collectors.toMap(MetadataResponseTopic::name, MetadataResponseTopic::topicId));
    }

    Optional<MetadataResponsePartition> partition(String topic, int index) throws IOException {
        return topic(topic).flatMap(it -> it.partitions().stream().filter(each -> each.partitionIndex() == index).findAny());
    }

    private Optional<MetadataResponseTopic> topic(String name) throws IOException {
        return Optional.ofNullable(current().topics().find(name));
    }

    private Optional<Node> aliveBroker(int id, ListenerName listener) throws IOException {
        return Optional.ofNullable(current().brokers().find(id))
            .map(it -> new Node(id, it.host(), Ports.of(id, listener.value()), it.rack()));
    }

    KRaftMetadataCache cache() {
        return new View<>(KRaftMetadataCache.class)
            .with("contains", call -> call.getArgument(0) instanceof TopicPartition it
                ? partition(it.topic(), it.partition()).isPresent()
                : topic(call.getArgument(0)).isPresent())
            .with("numPartitions", call -> topic(call.getArgument(0)).map(it -> it.partitions().size()))
            .with("getLeaderAndIsr", call -> partition(call.getArgument(0), call.getArgument(1)).map(it ->
                new LeaderAndIsr(it.leaderId(), it.leaderEpoch(), it.isrNodes(), LeaderRecoveryState.RECOVERED, 0)))
            .with("hasAliveBroker", call -> current().brokers().find(call.<Integer>getArgument(0).intValue()) != null)
            .with("getAliveBrokerNode", call -> aliveBroker(call.getArgument(0), call.getArgument(1)))
            .with("getPartitionLeaderEndpoint", call -> {
                Optional<MetadataResponsePartition> partition = partition(call.getArgument(0), call.getArgument(1));
                return partition.isEmpty() ? Optional.empty()
                    : aliveBroker(partition.get().leaderId(), call.getArgument(2)).or(() -> Optional.of(Node.noNode()));
            })
            .with("getPartitionReplicaEndpoints", call -> replicaEndpoints(call.getArgument(0), call.getArgument(1)))
            .build();
    }

    private Map<Integer, Node> replicaEndpoints(TopicPartition id, ListenerName listener) throws IOException {
        Map<Integer, Node> endpoints = new HashMap<>();
        for (int replica : partition(id.topic(), id.partition()).map(MetadataResponsePartition::replicaNodes).orElse(List.of())) {
            aliveBroker(replica, listener).ifPresent(node -> endpoints.put(replica, node));
        }
        return endpoints;
    }

    DescribeQuorumResponseData.PartitionData quorum() throws IOException {
        DescribeQuorumRequest request = new DescribeQuorumRequest.Builder(
            DescribeQuorumRequest.singletonRequest(new TopicPartition("__cluster_metadata", 0))).build((short) 1);
        return Connection.requireSuccess(broker.send(request, DescribeQuorumResponse.class))
            .data().topics().get(0).partitions().get(0);
    }

    /** The body of {@link SharedServer#raftManager}. */
    public static KafkaRaftManager<?> raftManager() {
        RaftLog log = new View<>(RaftLog.class)
            .with("endOffset", call -> new LogOffsetMetadata(Cluster.anyBroker().metadata.quorum().highWatermark()))
            .build();
        KafkaRaftClient<?> client = new View<>(KafkaRaftClient.class).with("leaderAndEpoch", call -> {
            DescribeQuorumResponseData.PartitionData quorum = Cluster.anyBroker().metadata.quorum();
            return new LeaderAndEpoch(quorum.leaderId() < 0 ? OptionalInt.empty() : OptionalInt.of(quorum.leaderId()), quorum.leaderEpoch());
        }).build();
        return new View<>(KafkaRaftManager.class).with("raftLog", call -> log).with("client", call -> client).build();
    }

    /** The body of {@link SharedServer#loader}. */
    public static MetadataLoader loader(SharedServer server) {
        return new View<>(MetadataLoader.class).with("lastAppliedOffset", call -> {
            List<DescribeQuorumResponseData.ReplicaState> observers = Cluster.anyBroker().metadata.quorum().observers();
            return observers.stream().filter(it -> it.replicaId() == server.nodeId())
                .map(it -> it.logEndOffset() - 1).findAny().orElse(-1L);
        }).build();
    }
}
