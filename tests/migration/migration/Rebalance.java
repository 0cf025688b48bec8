import java.io.BufferedInputStream;
import java.io.DataInputStream;
import java.io.IOException;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.StreamsGroupHeartbeatRequestData;
import org.apache.kafka.common.message.StreamsGroupHeartbeatRequestData.Subtopology;
import org.apache.kafka.common.message.StreamsGroupHeartbeatRequestData.TaskIds;
import org.apache.kafka.common.message.StreamsGroupHeartbeatRequestData.Topology;
import org.apache.kafka.common.message.StreamsGroupHeartbeatResponseData;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.requests.StreamsGroupHeartbeatRequest;

/**
 * Replaces the members of a streams group one at a time, and prints the coordinator's CPU time per rebalance in milliseconds.
 * The members send heartbeats in turn, without a pause, and release their tasks at once.
 * Arguments: ADDRESS GROUP TOPIC PARTITIONS MEMBERS REPLACEMENTS BROKER_PID.
 */
public final class Rebalance {
  private static final short VERSION = 0;
  private static final int MAX_TURNS = 1000;

  private final Socket socket;
  private final DataInputStream responses;
  private final String group;
  private final String topic;
  private final int partitions;
  private final Deque<Member> members = new ArrayDeque<>();

  private static final class Member {
    final String id = Uuid.randomUuid().toString();
    int epoch;
    List<TaskIds> tasks = List.of();
    boolean hasUnreportedTasks = true;
  }

  private Rebalance(String address, String group, String topic, int partitions) throws IOException {
    String[] hostAndPort = address.split(":");
    this.socket = new Socket(hostAndPort[0], Integer.parseInt(hostAndPort[1]));
    this.socket.setTcpNoDelay(true);
    this.responses = new DataInputStream(new BufferedInputStream(socket.getInputStream()));
    this.group = group;
    this.topic = topic;
    this.partitions = partitions;
  }

  public static void main(String[] arguments) throws IOException {
    var driver = new Rebalance(arguments[0], arguments[1], arguments[2], Integer.parseInt(arguments[3]));
    int size = Integer.parseInt(arguments[4]);
    int replacements = Integer.parseInt(arguments[5]);
    ProcessHandle broker = ProcessHandle.of(Long.parseLong(arguments[6])).orElseThrow();

    while (driver.members.size() < size) {
      driver.members.add(new Member());
    }
    driver.waitUntilStable();
    Duration before = broker.info().totalCpuDuration().orElseThrow();
    for (int replaced = 0; replaced < replacements; replaced++) {
      driver.removeOldestMember();
      driver.waitUntilStable();
      driver.members.add(new Member());
      driver.waitUntilStable();
    }
    Duration used = broker.info().totalCpuDuration().orElseThrow().minus(before);
    while (!driver.members.isEmpty()) {
      driver.removeOldestMember();
    }
    System.out.println(used.toMillis() / (2.0 * replacements));
  }

  private void removeOldestMember() throws IOException {
    send(request(members.remove()).setMemberEpoch(-1));
  }

  /** Sends heartbeats until all members have the same epoch, and have reported that they run all tasks. */
  private void waitUntilStable() throws IOException {
    for (int turn = 0; turn < MAX_TURNS; turn++) {
      int running = 0;
      boolean isStable = true;
      for (Member member : members) {
        heartbeat(member);
        running += member.tasks.stream().mapToInt(ids -> ids.partitions().size()).sum();
        isStable &= !member.hasUnreportedTasks && !member.tasks.isEmpty() && member.epoch == members.peek().epoch;
      }
      if (isStable && running == partitions) {
        return;
      }
    }
    throw new IllegalStateException("The group did not become stable");
  }

  private void heartbeat(Member member) throws IOException {
    StreamsGroupHeartbeatRequestData request = request(member);
    if (member.epoch == 0) {
      var subtopology = new Subtopology().setSubtopologyId("0").setSourceTopics(List.of(topic));
      request.setTopology(new Topology().setSubtopologies(List.of(subtopology)));
      request.setRebalanceTimeoutMs(300_000).setProcessId(member.id).setClientTags(List.of());
    }
    if (member.hasUnreportedTasks) {
      request.setActiveTasks(member.tasks).setStandbyTasks(List.of()).setWarmupTasks(List.of());
    }
    StreamsGroupHeartbeatResponseData response = send(request);
    List<TaskIds> previous = member.tasks;
    if (response.activeTasks() != null) {
      member.tasks = response.activeTasks().stream()
          .map(ids -> new TaskIds().setSubtopologyId(ids.subtopologyId()).setPartitions(ids.partitions().stream().sorted().toList()))
          .toList();
    }
    member.hasUnreportedTasks = !member.tasks.equals(previous);
    member.epoch = response.memberEpoch();
  }

  private StreamsGroupHeartbeatRequestData request(Member member) {
    return new StreamsGroupHeartbeatRequestData().setGroupId(group).setMemberId(member.id).setMemberEpoch(member.epoch);
  }

  private StreamsGroupHeartbeatResponseData send(StreamsGroupHeartbeatRequestData request) throws IOException {
    var header = new RequestHeader(ApiKeys.STREAMS_GROUP_HEARTBEAT, VERSION, "rebalance", 0);
    ByteBuffer body = new StreamsGroupHeartbeatRequest.Builder(request).build(VERSION).serializeWithHeader(header);
    ByteBuffer frame = ByteBuffer.allocate(Integer.BYTES + body.remaining()).putInt(body.remaining()).put(body);
    socket.getOutputStream().write(frame.array());
    ByteBuffer received = ByteBuffer.wrap(responses.readNBytes(responses.readInt()));
    var response = (StreamsGroupHeartbeatResponseData) AbstractResponse.parseResponse(received, header).data();
    if (response.errorCode() != Errors.NONE.code()) {
      throw Errors.forCode(response.errorCode()).exception(response.errorMessage());
    }
    return response;
  }
}
