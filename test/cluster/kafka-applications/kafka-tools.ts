// SPDX-License-Identifier: Apache-2.0
// Kafka's command-line tools, started by the main classes that their shell scripts name.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { classPath, type JavaOptions, runJava } from '../java.ts'
import { type TestScope, temporaryDirectory } from '../server-process.ts'

const MAIN_CLASSES = {
  acls: 'AclCommand',
  'broker-api-versions': 'BrokerApiVersionsCommand',
  cluster: 'ClusterTool',
  configs: 'ConfigCommand',
  'console-consumer': 'consumer.ConsoleConsumer',
  'console-producer': 'ConsoleProducer',
  'console-share-consumer': 'consumer.ConsoleShareConsumer',
  'consumer-groups': 'consumer.group.ConsumerGroupCommand',
  'consumer-perf-test': 'ConsumerPerformance',
  'delete-records': 'DeleteRecordsCommand',
  features: 'FeatureCommand',
  'get-offsets': 'GetOffsetShell',
  groups: 'GroupsCommand',
  'leader-election': 'LeaderElectionCommand',
  'log-dirs': 'LogDirsCommand',
  'metadata-quorum': 'MetadataQuorumCommand',
  'producer-perf-test': 'ProducerPerformance',
  'reassign-partitions': 'reassign.ReassignPartitionsCommand',
  'share-groups': 'consumer.group.ShareGroupCommand',
  'streams-application-reset': 'StreamsResetter',
  topics: 'TopicCommand',
  transactions: 'TransactionsCommand',
} as const

export type Tool = keyof typeof MAIN_CLASSES

/** `words` holds the arguments, separated by single spaces. */
export function commandOf(bootstrap: string, tool: Tool, words: string): JavaOptions {
  const address = ['--bootstrap-server', bootstrap]
  const args = tool === 'cluster' ? [...words.split(' '), ...address] : [...address, ...words.split(' ')]
  return { classPath: classPath('kafka'), main: `org.apache.kafka.tools.${MAIN_CLASSES[tool]}`, args: args.filter(Boolean) }
}

/** Resolves with the tool's output, with one space between the columns of a table. */
export async function runTool(context: TestScope, bootstrap: string, tool: Tool, words: string): Promise<string> {
  const output = await runJava(context, commandOf(bootstrap, tool, words))
  return output.replace(/[ \t]+/g, ' ').replace(/ $/gm, '')
}

export function jsonFile(context: TestScope, content: object): string {
  const file = join(temporaryDirectory(context), 'input.json')
  writeFileSync(file, JSON.stringify(content))
  return file
}
