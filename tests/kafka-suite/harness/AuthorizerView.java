package harness;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.message.CreateAclsRequestData;
import org.apache.kafka.common.message.DeleteAclsRequestData;
import org.apache.kafka.common.requests.CreateAclsRequest;
import org.apache.kafka.common.requests.CreateAclsResponse;
import org.apache.kafka.common.requests.DeleteAclsRequest;
import org.apache.kafka.common.requests.DeleteAclsResponse;
import org.apache.kafka.common.requests.DescribeAclsRequest;
import org.apache.kafka.common.requests.DescribeAclsResponse;
import org.apache.kafka.server.authorizer.AclCreateResult;
import org.apache.kafka.server.authorizer.AclDeleteResult;
import org.apache.kafka.server.authorizer.Authorizer;
import scala.Option;

/** Turns a test's calls of a node's authoriser into DescribeAcls, CreateAcls and DeleteAcls requests. */
final class AuthorizerView {
    private static final String SETTING = "authorizer.class.name";
    private static final short VERSION = 3;

    private AuthorizerView() {}

    static Option<Plugin<Authorizer>> plugin(KafkaConfig config, Supplier<Broker> broker) {
        if (config.originals().getOrDefault(SETTING, "").equals("")) {
            return Option.empty();
        }
        Authorizer authorizer = new View<>(Authorizer.class)
            .with("acls", call -> describe(broker.get(), call.getArgument(0)))
            .with("createAcls", call -> create(broker.get(), call.getArgument(1)))
            .with("deleteAcls", call -> delete(broker.get(), call.getArgument(1)))
            .build();
        return Option.apply(Plugin.wrapInstance(authorizer, null, SETTING));
    }

    private static List<AclBinding> describe(Broker broker, AclBindingFilter filter) throws IOException {
        DescribeAclsResponse response = broker.send(new DescribeAclsRequest.Builder(filter).build(VERSION), DescribeAclsResponse.class);
        return DescribeAclsResponse.aclBindings(Connection.requireSuccess(response).acls());
    }

    private static List<CompletableFuture<AclCreateResult>> create(Broker broker, List<AclBinding> acls) throws IOException {
        CreateAclsRequestData data = new CreateAclsRequestData().setCreations(acls.stream().map(CreateAclsRequest::aclCreation).toList());
        Connection.requireSuccess(broker.send(new CreateAclsRequest.Builder(data).build(VERSION), CreateAclsResponse.class));
        return acls.stream().map(acl -> CompletableFuture.completedFuture(AclCreateResult.SUCCESS)).toList();
    }

    private static List<CompletableFuture<AclDeleteResult>> delete(Broker broker, List<AclBindingFilter> filters) throws IOException {
        DeleteAclsRequestData data = new DeleteAclsRequestData().setFilters(filters.stream().map(DeleteAclsRequest::deleteAclsFilter).toList());
        DeleteAclsResponse response = broker.send(new DeleteAclsRequest.Builder(data).build(VERSION), DeleteAclsResponse.class);
        List<CompletableFuture<AclDeleteResult>> results = new ArrayList<>();
        for (var result : Connection.requireSuccess(response).filterResults()) {
            results.add(CompletableFuture.completedFuture(new AclDeleteResult(result.matchingAcls().stream()
                .map(acl -> new AclDeleteResult.AclBindingDeleteResult(DeleteAclsResponse.aclBinding(acl))).toList())));
        }
        return results;
    }
}
