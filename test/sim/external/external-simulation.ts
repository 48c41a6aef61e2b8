// SPDX-License-Identifier: Apache-2.0
// One run of nodes with external topics. MQTT or Kafka clients work under faults, with the checkers that they have in any other run.
// Then all intake objects and orphan packs must disappear, and the packs alone must hold the whole history.

import { must } from '#base/assert'
import { matches } from '#base/topic-filter'
import type { LogDescription } from '#contract/client/engine-client'
import { GROUP } from '../../../roles/wiring/group-ids.ts'
import { ArchiveCluster } from '../archive/archive-cluster.ts'
import { ARCHIVE_NAMES } from '../archive/topics.ts'
import { DeliveryOracle } from '../checker/delivery-oracle.ts'
import type { TestMessage } from '../client/client-observer.ts'
import type { MqttClient } from '../client/mqtt-client.ts'
import type { BrokerCluster } from '../cluster/broker/broker-cluster.ts'
import { portOf } from '../cluster/broker/broker-program.ts'
import { compareReplicas } from '../cluster/broker/replica-checker.ts'
import { type ExtraFaults, WorkloadRun } from '../cluster/broker/workload-run.ts'
import { FinalChecks } from '../final-checks.ts'
import type { KafkaConfiguration } from '../kafka/kafka-configuration.ts'
import { KafkaLedger, type Partition, type SentRecord } from '../kafka/kafka-ledger.ts'
import { KafkaRun } from '../kafka/kafka-run.ts'
import { KafkaWorkload } from '../kafka/kafka-workload.ts'
import type { OperatedWorkload } from '../operation/operation.ts'
import { type OperatedOptions, type OperationPlan, Operator } from '../operation/operator.ts'
import type { LogCollector } from '../port/logger.ts'
import { scenarioIn } from '../scenario.ts'
import { withInstallation } from '../upgrade/installation.ts'
import { ClientPool } from '../workload/client-pool.ts'
import { topicOf } from '../workload/message-source.ts'
import { World } from '../world/world.ts'
import { createOfflineSubscriber, externalTopicsOf, LOCAL_TOPIC, LocalClient } from './bystanders.ts'
import { DiskChecker } from './disk-checker.ts'
import { drawExternalConfiguration, type ExternalConfiguration, withExternalPlan } from './external-configuration.ts'
import { ExternalFaults } from './external-faults.ts'
import { EXTERNAL_SCENARIOS, type ExternalScenario } from './external-scenarios.ts'
import { IntakeChecker } from './intake-checker.ts'
import { TenantRun } from './tenant-run.ts'

/** Longer than a stall of the network or a read from a healthy store. */
const QUIET_MS = 2_500
/** Lets the clients connect and subscribe before the faults begin. */
const WARM_UP_MS = 1_500

export class ExternalSimulation {
  static readonly scenarios = Object.keys(EXTERNAL_SCENARIOS)
  readonly world: World
  readonly log: LogCollector
  readonly configuration: ExternalConfiguration
  readonly #cluster: ArchiveCluster<ExternalConfiguration>
  readonly #plan: OperationPlan | undefined
  readonly #faults: ExtraFaults | undefined
  readonly #intake: IntakeChecker
  readonly #disks: DiskChecker | undefined
  readonly #run: WorkloadRun

  constructor(
    { seed, scenario, recording = false, plan, ...options }: OperatedOptions,
    fix = scenarioIn<ExternalScenario>(EXTERNAL_SCENARIOS, scenario),
  ) {
    const world = new World({ seed, recording })
    this.world = world
    const installed = drawExternalConfiguration(
      world.random.stream('external configuration'),
      (drawn) => withInstallation(drawn, world.random, options),
      fix === undefined,
    )
    this.configuration = withExternalPlan(fix?.(installed) ?? installed, plan, world.random.stream('external plan'))
    this.#plan = plan
    const cluster = new ArchiveCluster(world, this.configuration)
    this.#cluster = cluster
    this.log = cluster.log
    this.#faults = plan?.backup === undefined ? new ExternalFaults(cluster, world.random.stream('external faults')) : undefined
    this.#intake = new IntakeChecker(cluster)
    this.#disks = this.configuration.mayLeaveStores ? undefined : new DiskChecker(cluster)
    this.#run = new WorkloadRun(cluster.nodes, world.random.stream('run'), () => cluster.nodes.describe(), this.#faults)
  }

  get cluster(): BrokerCluster {
    return this.#cluster.nodes
  }

  /** Resolves with the probes reached, and throws on a violation. */
  async run(): Promise<ReadonlyMap<string, number>> {
    const { kafka, cluster } = this.configuration
    await (kafka === undefined ? this.#runMqtt() : this.#runKafka({ ...kafka, cluster }))
    return new Map([...this.#cluster.probe.counts(), ['run.pointers', this.#intake.pointers]])
  }

  async #runMqtt(): Promise<void> {
    const { world } = this
    const cluster = this.#cluster
    const { nodes, network, probe } = cluster
    const { workload } = this.configuration.cluster
    const random = world.random.stream('mqtt')
    const oracle = new TaggingOracle(nodes, () => world.nowMs)
    oracle.disks = this.#disks
    const portFor = (client: string): number => nodes.portFor(client)
    const clientPool = new ClientPool({
      world,
      workload,
      network,
      oracle,
      server: nodes,
      portOf: portFor,
      isExternal: externalTopicsOf(cluster),
    })
    const end = new FinalChecks(world, network, oracle, clientPool, QUIET_MS)
    probe.reached('run.mqtt')
    await this.#run.start()
    const topics = Array.from({ length: workload.topics }, (_, at) => topicOf(at, workload))
    const clients: MqttClient[] = []
    const operator = this.#plan && this.#operate(this.#plan, { topics }, oracle, clients)
    const tenant = operator?.admin.tenant === undefined ? undefined : await this.#prepareTenant(operator, topics)
    clientPool.createClients(world.random.stream('clients'))
    clientPool.createWorkers(world.random.stream('workers'), false)
    const offline = createOfflineSubscriber(cluster, oracle, clientPool.filter, world.nowMs + 2 * workload.durationMs * random.fraction())
    const local = new LocalClient(cluster, oracle, random.pick([LOCAL_TOPIC, '#']))
    clients.push(...clientPool.clients, offline, local.client)
    const disturb = (): void => {
      const logs = this.#logs()
      if (logs.length > 0 && random.chance(0.3)) this.#run.disturbGroup(GROUP.log + random.pick(logs))
    }
    await world.runFor(WARM_UP_MS)
    tenant?.start(workload.durationMs, this.#plan?.operations ?? [])
    await this.#run.underFaults({ run: async () => {}, stop: () => clientPool.settle() }, workload.durationMs, disturb, operator)
    local.stop()
    if (tenant !== undefined) await this.#run.finish('the grant is back', tenant.settled())
    await cluster.allServe()
    await cluster.until('the local topic is acknowledged', () => (local.backlog === 0 ? [] : [`${local.backlog} are not`]))
    await end.awaitDeliveries()
    await this.#awaitSweep()
    await end.checkHistory(portOf(random.pick(cluster.serving()).id))
    const replicas = cluster.serving().map(({ id, program }) => ({ node: id, engine: must(nodes.viewOf(program), 'the tenant runs') }))
    await this.#run.finish('the replicas are compared', compareReplicas(replicas))
    await tenant?.finish(
      this.#run,
      this.#logs(({ tenant: owner }) => owner !== undefined),
    )
  }

  async #prepareTenant(operator: Operator, topics: readonly string[]): Promise<TenantRun> {
    const topic = must(topics.find(externalTopicsOf(this.#cluster)), 'the first table matches a topic')
    const tenant = new TenantRun(this.#cluster, operator.admin, topic)
    await operator.prepare()
    await this.#run.finish("the tenant's topics are external", tenant.prepare())
    return tenant
  }

  async #runKafka(configuration: KafkaConfiguration): Promise<void> {
    const { world } = this
    const cluster = this.#cluster
    const { nodes, network, probe } = cluster
    const ledger = new TaggingLedger(() => world.nowMs)
    ledger.disks = this.#disks
    const context = { world, network, probe, cluster: nodes, configuration, random: world.random.stream('clients'), ledger }
    const oracle = new DeliveryOracle(nodes, () => world.nowMs)
    const local = new LocalClient(cluster, oracle, LOCAL_TOPIC)
    probe.reached('run.kafka')
    const plan = this.#plan
    const createOperator = plan && ((workload: OperatedWorkload) => this.#operate(plan, workload, oracle, [local.client]))
    await new KafkaRun(context, { extraFaults: this.#faults, createOperator }).run()
    local.stop()
    await cluster.until('the local topic is delivered', () => oracle.missing(10))
    await this.#awaitSweep()
    ledger.verify(await this.#run.finish('the packs are read', new KafkaWorkload(context).readAll()))
  }

  /** The operations concern the topics of the first table, which are external in every run. */
  #operate(
    plan: OperationPlan,
    workload: Pick<OperatedWorkload, 'topics'> & Partial<OperatedWorkload>,
    oracle: DeliveryOracle,
    clients: readonly MqttClient[],
  ): Operator {
    const cluster = this.#cluster
    const { tables, mayLeaveStores } = this.configuration
    const filter = String(tables[0]?.['filter'])
    return new Operator(cluster.nodes, plan, {
      topics: workload.topics.filter((topic) => matches(filter, topic)),
      storageChanges: {
        filter,
        draw: (random) => (mayLeaveStores && random.chance(0.6) ? {} : { storage: 'external', archive: random.pick(ARCHIVE_NAMES) }),
      },
      archived: {
        neededSince: (fromMs) => [...cluster.packs.listedSince(fromMs), ...this.#intake.neededSince(fromMs)],
        watchRemovals: (watcher) => void cluster.removalWatchers.push(watcher),
      },
      onDeletion: (deletion) => {
        // Kafka's partitions are not deleted.
        if (workload.onDeletion !== undefined) return workload.onDeletion(deletion)
        for (const client of clients) client.onDeletion(deletion.topic)
        for (const checker of [oracle, this.#intake]) checker.onDeletion(deletion)
        cluster.packs.markForDeletion(deletion.topic)
      },
      onRestore: (point) => {
        for (const observer of [...clients, oracle, cluster, this.#intake]) observer.onRestore(point)
        workload.onRestore?.(point)
      },
    })
  }

  async #awaitSweep(): Promise<void> {
    const cluster = this.#cluster
    const { backends, packs } = cluster
    await cluster.allServe()
    await cluster.until('all intake objects and orphan packs are deleted', () => [
      ...[...backends].flatMap(([name, { isIdle }]) => (isIdle ? [] : [`a put to ${name} is in flight`])),
      ...this.#intake.objects(),
      ...packs.orphans(this.#logs()),
    ])
    for (const log of this.#logs()) packs.checkListed(log)
  }

  #logs(isWanted = (_: LogDescription) => true): readonly number[] {
    const engines = this.#cluster.nodes.withRole('engine').flatMap(({ program }) => program?.engine ?? [])
    const logs = engines.flatMap((engine) => engine.measuredLogs.logs()).filter((log) => log.storage !== 'memory' && isWanted(log))
    return [...new Set(logs.map(({ id }) => id))]
  }
}

class TaggingOracle extends DeliveryOracle {
  disks: DiskChecker | undefined

  /** Retained and delayed messages are stored on the nodes, as wills are. */
  override publishBegan(message: TestMessage): void {
    if (!message.retain && message.delaySeconds === undefined) this.disks?.published(message.topic, message.payload)
    super.publishBegan(message)
  }
}

class TaggingLedger extends KafkaLedger {
  disks: DiskChecker | undefined
  #records = 0

  override create(producer: string, partition: Partition, text: string, origin?: SentRecord['origin']): SentRecord {
    const tag = `record-0:${this.#records++};`
    this.disks?.published(partition.topic, tag)
    return super.create(producer, partition, `${tag} ${text}`, origin)
  }
}
