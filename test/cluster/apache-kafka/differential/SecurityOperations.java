// SPDX-License-Identifier: Apache-2.0
// ACLs, SCRAM credentials and client quotas, through the admin client.
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.quota.*;
import org.apache.kafka.common.resource.*;

final class SecurityOperations {
  static void register(Operations ops) {
    ops.add("createAcls", (side, args) -> side.admin(args).createAcls(args.objects("acls").stream().map(SecurityOperations::aclOf).toList()).values());
    ops.add("describeAcls", (side, args) -> new HashSet<>(side.admin(args).describeAcls(filterOf(args.object("filter"))).values().get()));
    ops.add("deleteAcls", (side, args) -> {
      var filters = args.objects("filters").stream().map(SecurityOperations::filterOf).toList();
      return new HashSet<>(side.admin(args).deleteAcls(filters).all().get());
    });
    ops.add("alterCredentials", (side, args) ->
        side.admin(args).alterUserScramCredentials(args.objects("changes").stream().map(SecurityOperations::credentialChangeOf).toList()).values());
    ops.add("describeCredentials", (side, args) -> {
      var result = side.admin(args).describeUserScramCredentials(args.has("users") ? args.texts("users") : null);
      var users = new TreeMap<String, Object>();
      for (var user : args.has("users") ? args.texts("users") : result.users().get())
        users.put(user, result.description(user).thenApply(description -> new HashSet<>(description.credentialInfos())));
      return users;
    });
    ops.add("alterQuotas", (side, args) -> {
      var changes = args.objects("changes").stream().map(SecurityOperations::quotaChangeOf).toList();
      var outcomes = side.admin(args).alterClientQuotas(changes, new AlterClientQuotasOptions().validateOnly(args.flag("validateOnly"))).values();
      return changes.stream().map(change -> outcomes.get(change.entity())).toList();
    });
    ops.add("describeQuotas", (side, args) -> {
      var components = args.objects("components").stream().map(SecurityOperations::componentOf).toList();
      var filter = args.flag("isStrict") ? ClientQuotaFilter.containsOnly(components) : ClientQuotaFilter.contains(components);
      var quotas = new HashMap<Object, Object>();
      side.admin(args).describeClientQuotas(filter).entities().get().forEach((entity, values) -> quotas.put(new TreeMap<>(entity.entries()), values));
      return quotas;
    });
    ops.add("wasThrottled", (side, args) -> side.producer(args).metrics().values().stream()
        .anyMatch(metric -> metric.metricName().name().equals("produce-throttle-time-max") && (double) metric.metricValue() > 0));
  }

  private static AclBinding aclOf(Args acl) {
    var resource = new ResourcePattern(ResourceType.fromString(acl.text("type")), acl.text("name"), PatternType.fromString(acl.text("pattern", "LITERAL")));
    return new AclBinding(resource, new AccessControlEntry(acl.text("principal"), acl.text("host", "*"),
        AclOperation.fromString(acl.text("operation")), AclPermissionType.fromString(acl.text("permission", "ALLOW"))));
  }

  private static AclBindingFilter filterOf(Args filter) {
    var resource = new ResourcePatternFilter(
        ResourceType.fromString(filter.text("type", "ANY")), filter.text("name", null), PatternType.fromString(filter.text("pattern", "ANY")));
    return new AclBindingFilter(resource, new AccessControlEntryFilter(filter.text("principal", null), filter.text("host", null),
        AclOperation.fromString(filter.text("operation", "ANY")), AclPermissionType.fromString(filter.text("permission", "ANY"))));
  }

  /** A change without a password deletes the credential. */
  private static UserScramCredentialAlteration credentialChangeOf(Args change) {
    var mechanism = ScramMechanism.fromMechanismName(change.text("mechanism"));
    if (!change.has("password")) return new UserScramCredentialDeletion(change.text("user"), mechanism);
    var info = new ScramCredentialInfo(mechanism, change.integer("iterations", 4096));
    return new UserScramCredentialUpsertion(change.text("user"), info, change.text("password"));
  }

  /** A null name is the default entity, and a null value removes the quota. */
  private static ClientQuotaAlteration quotaChangeOf(Args change) {
    var values = change.textMap("values").entrySet().stream()
        .map(one -> new ClientQuotaAlteration.Op(one.getKey(), one.getValue() == null ? null : Double.valueOf(one.getValue())));
    return new ClientQuotaAlteration(new ClientQuotaEntity(change.textMap("entity")), values.toList());
  }

  private static ClientQuotaFilterComponent componentOf(Args component) {
    var type = component.text("type");
    if (component.has("name")) return ClientQuotaFilterComponent.ofEntity(type, component.text("name"));
    return component.flag("isDefault") ? ClientQuotaFilterComponent.ofDefaultEntity(type) : ClientQuotaFilterComponent.ofEntityType(type);
  }
}
