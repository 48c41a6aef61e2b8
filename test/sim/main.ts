// SPDX-License-Identifier: Apache-2.0
// Runs seeds: `node dist/test/sim/main.js --seeds 1000 [--from 1]`, or one: `--seed 123 [--hash]`. A failing seed is run again with its
// trace. Each of many seeds is run twice: as one node with MQTT clients, and as a cluster; a third of them as an engine by itself, too.
// `--reference` puts the reference broker in the node's place. `--cluster` and `--engine` run these only, `--single` neither.
// `--topologies` runs permanent partial failures, `--mutants` runs mutation tests.
import { runArchives, runLongHistory } from './archive/archive-main.ts'
import { runBrokerClusters } from './cluster/broker/broker-main.ts'
import { runClusters, runTopologies } from './cluster/cluster-main.ts'
import { runMetaClients } from './cluster/meta/client/client-simulation.ts'
import { runMetaClusters } from './cluster/meta/meta-main.ts'
import { composeProduction } from './composition.ts'
import { runEngines } from './engine/engine-main.ts'
import { ExternalSimulation } from './external/external-simulation.ts'
import { explain, kindOf, messageOf } from './failure.ts'
import { GroupSimulation } from './group/group-simulation.ts'
import { KafkaSimulation, SharedKafkaSimulation } from './kafka/kafka-simulation.ts'
import { LinkSimulation } from './link/link-simulation.ts'
import { huntMutants, selectMutants } from './mutants/mutant-hunt.ts'
import { PartitionSimulation } from './partition/partition-simulation.ts'
import { QueueSimulation } from './queue/queue-simulation.ts'
import { addReached, type Reached, reachedLine } from './reached.ts'
import { composeReference } from './reference/reference-broker.ts'
import { ReturnSimulation } from './replica/return-simulation.ts'
import { StallSimulation } from './replica/stall-simulation.ts'
import { RetentionSimulation } from './retention/retention-simulation.ts'
import { seedRunner } from './seed-runner.ts'
import { SettingsSimulation } from './settings/settings-simulation.ts'
import { type ComposeConfigured, Simulation, type SimulationResult } from './simulation.ts'
import { StripeSplitSimulation } from './stripe-split/stripe-split-simulation.ts'

const TAIL_LINES_DEFAULT = 60
const PROGRESS_MS = 5_000
/** One in this many seeds also runs the metadata simulation. */
const META_SHARE = 3
/** One in this many seeds also runs the engine simulation. */
const ENGINE_SHARE = 3
/** One in this many seeds also runs the MQTT cluster simulation. */
const BROKERS_SHARE = 5
/** One in this many seeds also runs the scaling and split simulations. */
const SCALING_SHARE = 12
/** Each of the other whole-node simulations runs one in this many seeds. */
const ARCHIVE_SHARE = 12
const FLAGS: readonly string[] = [
  '--hash',
  '--reference',
  '--cluster',
  '--minimize',
  '--topologies',
  '--single',
  '--brief',
  '--meta',
  '--meta-clients',
  '--brokers',
  '--scaling',
  '--splits',
  '--fixed-roles',
  '--engine',
  '--archive',
  '--history',
  '--partitions',
  '--settings',
  '--retention',
  '--stalls',
  '--returns',
  '--queues',
  '--kafka',
  '--shared',
  '--groups',
  '--external',
  '--stripe-splits',
  '--links',
]

const runPartitions = seedRunner('partitions', PartitionSimulation)
const runSettings = seedRunner('settings', SettingsSimulation)
const runRetention = seedRunner('retention', RetentionSimulation)
const runStalls = seedRunner('stalls', StallSimulation)
const runReturns = seedRunner('returns', ReturnSimulation)
const runQueues = seedRunner('queues', QueueSimulation)
const runKafka = seedRunner('kafka', KafkaSimulation)
const runShared = seedRunner('shared', SharedKafkaSimulation)
const runGroups = seedRunner('groups', GroupSimulation)
const runExternal = seedRunner('external', ExternalSimulation)
const runLinks = seedRunner('links', LinkSimulation)
const runStripeSplits = seedRunner('stripe-splits', StripeSplitSimulation)

interface Arguments {
  readonly from: number
  readonly count: number
  readonly hash: boolean
  readonly reference: boolean
  readonly cluster: boolean
  readonly minimize: boolean
  readonly topologies: boolean
  /** Only clusters that share metadata. */
  readonly meta: boolean
  /** Only the hosts and clients of one data group. */
  readonly metaClients: boolean
  /** Only clusters that serve MQTT clients. */
  readonly brokers: boolean
  /** Only MQTT clusters that an operator scales during the run. */
  readonly scales: boolean
  /** Only MQTT clusters whose groups an operator splits during the run. */
  readonly splits: boolean
  readonly drawsRoles: boolean
  /** Only the scenarios whose names contain this string. */
  readonly scenario: string | undefined
  /** Only the engine, without brokers. */
  readonly engine: boolean
  /** Only nodes with archives. */
  readonly archive: boolean
  /** Only a long history behind a small disk. */
  readonly history: boolean
  /** Only nodes with Kafka partitions. */
  readonly partitions: boolean
  /** Only clusters in which one node has other settings. */
  readonly settings: boolean
  /** Only changes of topic settings over stored messages. */
  readonly retention: boolean
  /** Only clusters with disks that hang or crawl. */
  readonly stalls: boolean
  /** Only clusters whose replicas leave and return. */
  readonly returns: boolean
  /** Only nodes with AMQP queues. */
  readonly queues: boolean
  /** Only nodes with Kafka clients. */
  readonly kafka: boolean
  /** Runs the Kafka workload on shared partitions. */
  readonly shared: boolean
  /** Only nodes with share groups and RocketMQ groups. */
  readonly groups: boolean
  /** Only nodes with external topics. */
  readonly external: boolean
  /** Only runs in which stripes are split. */
  readonly stripeSplits: boolean
  /** Only clusters with a rule and a link. */
  readonly links: boolean
  /** Only single nodes. */
  readonly single: boolean
  /** Prints only a failure's seed and checker, for the mutation runner. */
  readonly brief: boolean
  /** The number of trace and log lines to print after a failure. */
  readonly tailLines: number
}

interface Totals {
  events: number
  virtualMs: number
  deliveries: number
  readonly probes: Reached
}

async function main(): Promise<number> {
  if (process.argv[2] === '--mutants') return huntMutants(selectMutants(process.argv.slice(3)))
  const given = readArguments(process.argv.slice(2))
  if (given === undefined) {
    process.stderr.write(
      [
        'usage: main.js --seeds COUNT [--from SEED] [--single | --engine | --cluster | --meta | --meta-clients | --brokers | --scaling | --archive | --history | --partitions | --stalls | --returns | --settings | --retention | --queues | --kafka | --shared | --groups | --external | --stripe-splits | --links | --topologies | --reference]',
        '       main.js --seed SEED [--engine | --cluster | --meta | --meta-clients | --brokers | --scaling | --archive | --partitions | --stalls | --returns | --settings | --retention | --queues | --kafka | --shared | --groups | --external | --stripe-splits | --links] [--fixed-roles] [--hash] [--minimize] [--tail LINES] [--reference]',
        '       main.js --story PART-OF-A-NAME --seeds COUNT [--from SEED]',
        '       main.js --splits (--seeds COUNT [--from SEED] | --seed SEED [--minimize] [--tail LINES])',
        '       main.js --mutants [PART-OF-A-NAME ...]\n',
      ].join('\n'),
    )
    return 2
  }
  // Nodes create and handle many errors whose stack traces are never shown.
  if (given.brief) Error.stackTraceLimit = 0
  if (given.topologies) return runTopologies(given)
  if (given.cluster) return runClusters(given)
  if (given.brokers) return runBrokerClusters(given)
  if (given.meta) return runMetaClusters(given)
  if (given.metaClients) return runMetaClients(given)
  if (given.engine) return runEngines(given)
  if (given.archive) return runArchives(given)
  if (given.history) return runLongHistory(given)
  if (given.partitions) return runPartitions(given)
  if (given.settings) return runSettings(given)
  if (given.retention) return runRetention(given)
  if (given.stalls) return runStalls(given)
  if (given.returns) return runReturns(given)
  if (given.queues) return runQueues(given)
  if (given.kafka) return runKafka(given)
  if (given.shared) return runShared(given)
  if (given.groups) return runGroups(given)
  if (given.external) return runExternal(given)
  if (given.links) return runLinks(given)
  if (given.stripeSplits) return runStripeSplits(given)
  const exitCode = await runSingle(given)
  if (exitCode !== 0 || given.single) return exitCode
  return (
    (await runEngines({ ...given, count: Math.ceil(given.count / ENGINE_SHARE) })) ||
    (await runTopologies({ ...given, count: 1 })) ||
    (await runClusters(given)) ||
    (await runMetaClusters({ ...given, count: Math.ceil(given.count / META_SHARE) })) ||
    (await runMetaClients({ ...given, count: Math.ceil(given.count / META_SHARE) })) ||
    (await runBrokerClusters({ ...given, count: Math.ceil(given.count / BROKERS_SHARE) })) ||
    (await runBrokerClusters({ ...given, splits: true, count: Math.ceil(given.count / SCALING_SHARE) })) ||
    (await runArchives({ ...given, count: Math.ceil(given.count / ARCHIVE_SHARE) })) ||
    (await runPartitions({ ...given, count: Math.ceil(given.count / ARCHIVE_SHARE) })) ||
    (await runSettings({ ...given, count: Math.ceil(given.count / ARCHIVE_SHARE) })) ||
    (await runRetention({ ...given, count: Math.ceil(given.count / ARCHIVE_SHARE) })) ||
    (await runStalls({ ...given, count: Math.ceil(given.count / ARCHIVE_SHARE) })) ||
    (await runReturns({ ...given, count: Math.ceil(given.count / ARCHIVE_SHARE) })) ||
    (await runQueues({ ...given, count: Math.ceil(given.count / ARCHIVE_SHARE) })) ||
    (await runKafka({ ...given, count: Math.ceil(given.count / ARCHIVE_SHARE) })) ||
    (await runShared({ ...given, count: Math.ceil(given.count / ARCHIVE_SHARE) })) ||
    (await runGroups({ ...given, count: Math.ceil(given.count / ARCHIVE_SHARE) })) ||
    (await runExternal({ ...given, count: Math.ceil(given.count / ARCHIVE_SHARE) })) ||
    (await runLinks({ ...given, count: Math.ceil(given.count / ARCHIVE_SHARE) })) ||
    (await runStripeSplits({ ...given, count: Math.ceil(given.count / ARCHIVE_SHARE) })) ||
    runBrokerClusters({ ...given, scales: true, count: Math.ceil(given.count / SCALING_SHARE) })
  )
}

/** One node and its MQTT clients, with every seed. */
async function runSingle(given: Arguments): Promise<number> {
  const compose = given.reference ? composeReference() : composeProduction
  const totals: Totals = { events: 0, virtualMs: 0, deliveries: 0, probes: new Map() }
  const startedMs = Date.now()
  let reportedMs = startedMs
  for (let seed = given.from; seed < given.from + given.count; seed++) {
    const result = await runSeed(seed, compose, given)
    if (result === undefined) return 1
    add(totals, result)
    if (given.hash) process.stdout.write(`seed ${seed} hash ${result.hash}\n`)
    if (Date.now() - reportedMs < PROGRESS_MS) continue
    reportedMs = Date.now()
    report(`${seed - given.from + 1} of ${given.count} seeds passed`, totals, startedMs)
  }
  if (!given.hash) report(`all ${given.count} seeds passed`, totals, startedMs)
  return 0
}

/** Reports a failure and then returns undefined. */
async function runSeed(seed: number, compose: ComposeConfigured, given: Arguments): Promise<SimulationResult | undefined> {
  const simulation = new Simulation({ seed, compose, shares: !given.reference })
  try {
    return await simulation.run()
  } catch (error) {
    if (given.brief) process.stdout.write(`found ${seed} ${kindOf(error)}\n`)
    else if (given.hash) process.stdout.write(`seed ${seed} hash ${simulation.hash()} failed: ${messageOf(error)}\n`)
    else
      await explain(error, {
        again: new Simulation({ seed, compose, recording: true, shares: !given.reference }),
        name: `seed ${seed}`,
        repeat: `--seed ${seed}${given.reference ? ' --reference' : ''}`,
        tailLines: given.tailLines,
        sameBy: messageOf,
      })
    return undefined
  }
}

function add(totals: Totals, { events, virtualMs, deliveries, probes }: SimulationResult): void {
  totals.events += events
  totals.virtualMs += virtualMs
  totals.deliveries += deliveries
  addReached(totals.probes, probes)
}

function report(what: string, totals: Totals, startedMs: number): void {
  const seconds = (Date.now() - startedMs) / 1000
  const speed = `${Math.round(totals.events / seconds)} events/s, ${Math.round(totals.virtualMs / 1000 / seconds)} x real time`
  process.stdout.write(`${what}: ${totals.events} events, ${totals.deliveries} deliveries in ${seconds.toFixed(1)} s (${speed})\n`)
  process.stdout.write(reachedLine(totals.probes))
}

function readArguments(given: readonly string[]): Arguments | undefined {
  const numbers = new Map<string, number>()
  const flags = new Set<string>()
  let scenario: string | undefined
  for (let at = 0; at < given.length; at++) {
    const name = given[at] as string
    if (FLAGS.includes(name)) flags.add(name)
    else if (name === '--story') scenario = given[++at]
    else {
      const value = Number(given[++at])
      if (!['--seed', '--seeds', '--from', '--tail'].includes(name) || !Number.isSafeInteger(value)) return undefined
      numbers.set(name, value)
    }
  }
  const seed = numbers.get('--seed')
  const count = seed === undefined ? numbers.get('--seeds') : 1
  if (count === undefined) return undefined
  return {
    from: seed ?? numbers.get('--from') ?? 1,
    count,
    hash: flags.has('--hash'),
    reference: flags.has('--reference'),
    cluster: flags.has('--cluster'),
    minimize: flags.has('--minimize'),
    topologies: flags.has('--topologies'),
    meta: flags.has('--meta'),
    metaClients: flags.has('--meta-clients'),
    brokers: flags.has('--brokers') || flags.has('--scaling') || flags.has('--splits') || scenario !== undefined,
    drawsRoles: !flags.has('--fixed-roles'),
    scales: flags.has('--scaling'),
    splits: flags.has('--splits'),
    scenario,
    engine: flags.has('--engine'),
    archive: flags.has('--archive'),
    history: flags.has('--history'),
    partitions: flags.has('--partitions'),
    retention: flags.has('--retention'),
    settings: flags.has('--settings'),
    stalls: flags.has('--stalls'),
    returns: flags.has('--returns'),
    queues: flags.has('--queues'),
    kafka: flags.has('--kafka'),
    shared: flags.has('--shared'),
    groups: flags.has('--groups'),
    external: flags.has('--external'),
    links: flags.has('--links'),
    stripeSplits: flags.has('--stripe-splits'),
    single: flags.has('--single') || flags.has('--reference') || seed !== undefined,
    brief: flags.has('--brief'),
    tailLines: numbers.get('--tail') ?? TAIL_LINES_DEFAULT,
  }
}

process.exitCode = await main()
