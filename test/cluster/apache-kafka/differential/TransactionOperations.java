// SPDX-License-Identifier: Apache-2.0
import java.util.List;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.ListTransactionsOptions;
import org.apache.kafka.clients.admin.TransactionDescription;
import org.apache.kafka.clients.admin.TransactionListing;
import org.apache.kafka.clients.admin.TransactionState;
import org.apache.kafka.common.TopicPartition;

/** Transactions and their administration. Producer ids are left out, because each broker issues its own. */
final class TransactionOperations {
  static void register(Operations ops) {
    ops.addAction("initTransactions", (side, args) -> side.producer(args).initTransactions());
    ops.addAction("beginTransaction", (side, args) -> side.producer(args).beginTransaction());
    ops.addAction("commitTransaction", (side, args) -> side.producer(args).commitTransaction());
    ops.addAction("abortTransaction", (side, args) -> side.producer(args).abortTransaction());
    ops.add("fenceProducers", (side, args) -> side.admin(args).fenceProducers(args.texts("ids")).fencedProducers());
    ops.add("describeTransaction", (side, args) -> {
      TransactionDescription found = side.admin(args).describeTransactions(List.of(args.text("id"))).description(args.text("id")).get();
      return Json.of(
          "state", found.state(), "producerEpoch", found.producerEpoch(), "timeoutMs", found.transactionTimeoutMs(),
          "hasStartTime", found.transactionStartTimeMs().isPresent(), "partitions", found.topicPartitions());
    });
    ops.add("listTransactions", (side, args) -> {
      ListTransactionsOptions options = new ListTransactionsOptions()
          .filterStates(args.texts("states").stream().map(TransactionState::parse).toList())
          .filterOnDuration(args.number("durationMs", -1))
          .filterOnTransactionalIdPattern(args.text("pattern", null));
      return side.admin(args).listTransactions(options).all().get().stream()
          .filter(listing -> listing.transactionalId().startsWith(args.text("prefix", "")))
          .collect(Collectors.toMap(TransactionListing::transactionalId, TransactionListing::state));
    });
    ops.add("describeProducers", (side, args) -> {
      TopicPartition partition = args.partition("partition");
      return side.admin(args).describeProducers(List.of(partition)).partitionResult(partition).get().activeProducers().stream()
          .map(producer -> Json.of(
              "epoch", producer.producerEpoch(), "lastSequence", producer.lastSequence(),
              "transactionStartOffset", producer.currentTransactionStartOffset()))
          .collect(Collectors.toSet());
    });
  }
}
