// SPDX-License-Identifier: Apache-2.0
// Nodes that serve AMQP clients, in each layout. A node keeps its AMQP port across restarts.
import { type ChannelModel, type ConfirmChannel, connect } from 'amqplib'
import { MetaCluster, type MetaClusterOptions, type RoleLayout, SPLIT_LAYOUT } from '../meta-cluster.ts'
import { freePort, type ServerOptions, ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'

export interface RestartableNode {
  readonly name: string
  /** The newest process of the node. */
  readonly process: ServerProcess
  /** Starts another process on the same data, and resolves when it is ready. The previous one must have ended. */
  restart(): Promise<void>
}

export interface AmqpEndpoint {
  readonly amqpPort: number
  /** 'amqp://127.0.0.1:5672' */
  readonly url: string
}

export interface AmqpNode extends RestartableNode, AmqpEndpoint {}

export interface AmqpCluster<Brokers extends readonly AmqpNode[]> {
  readonly cluster: MetaCluster
  /** The nodes that serve clients. */
  readonly brokers: Brokers
  /** All nodes, in the order of their ids, with broker-only nodes last. */
  readonly nodes: readonly RestartableNode[]
}

type ClusterOptions = Pick<MetaClusterOptions, 'settings' | 'config'>

export const endpointAt = (amqpPort: number): AmqpEndpoint => ({ amqpPort, url: `amqp://127.0.0.1:${amqpPort}` })

export async function startAmqpNode(context: TestScope, options: Partial<ServerOptions> = {}): Promise<AmqpNode> {
  const ports = { port: await freePort(), httpPort: await freePort() }
  const directory = options.directory ?? temporaryDirectory(context)
  return await startBroker('node', (listener) =>
    ServerProcess.spawn({ ...options, directory, ports, settings: [listener, ...(options.settings ?? [])], context }),
  )
}

/** Three nodes with all roles. */
export async function startAmqpCluster(
  context: TestScope,
  options: ClusterOptions = {},
): Promise<AmqpCluster<readonly [AmqpNode, AmqpNode, AmqpNode]>> {
  const ports = [await freePort(), await freePort(), await freePort()] as const
  const cluster = await MetaCluster.start(context, {
    ...options,
    settingsOf: (id) => ['roles=meta,broker,engine', `amqp.port=${ports[id - 1]}`],
  })
  const broker = (id: number, port: number): AmqpNode =>
    Object.assign(
      restartable(`node ${id}`, cluster.process(id), () => cluster.spawn(id)),
      endpointAt(port),
    )
  const brokers = [broker(1, ports[0]), broker(2, ports[1]), broker(3, ports[2])] as const
  return { cluster, brokers, nodes: brokers }
}

/** Two broker-only nodes, and by default three meta nodes and three engines. Only the brokers set `amqp.port`. */
export async function startAmqpSplit(
  context: TestScope,
  options: ClusterOptions = {},
  { founders, joiners = [] }: Omit<RoleLayout, 'brokers'> = SPLIT_LAYOUT,
): Promise<AmqpCluster<readonly [AmqpNode, AmqpNode]>> {
  const cluster = await MetaCluster.startLayout(context, { founders, joiners }, options)
  const members = [...founders, ...joiners].map((roles, at) =>
    restartable(`${roles} node ${at + 1}`, cluster.process(at + 1), () =>
      at < founders.length ? cluster.spawn(at + 1) : cluster.spawnJoiner(at + 1, 1),
    ),
  )
  const broker = (name: string): Promise<AmqpNode> =>
    startBroker(name, (listener) => cluster.spawnBroker(name, { ...options, settings: [listener, ...(options.settings ?? [])] }))
  const brokers = await Promise.all([broker('broker1'), broker('broker2')])
  return { cluster, brokers, nodes: [...members, ...brokers] }
}

/** An amqplib connection that ends with its server. Errors surface as rejected calls, or through the caller's own listener. */
export async function connectAmqp({ url }: Pick<AmqpEndpoint, 'url'>, name?: string): Promise<ChannelModel> {
  return (await connect(url, { noDelay: true, ...(name !== undefined && { clientProperties: { connection_name: name } }) })).on(
    'error',
    () => {},
  )
}

/** A confirm channel whose errors surface as rejected calls, or through the caller's own listener. */
export async function openChannel(connection: ChannelModel): Promise<ConfirmChannel> {
  return (await connection.createConfirmChannel()).on('error', () => {})
}

async function startBroker(name: string, spawn: (listenerSetting: string) => Promise<ServerProcess>): Promise<AmqpNode> {
  const port = await freePort()
  const spawnAtPort = (): Promise<ServerProcess> => spawn(`amqp.port=${port}`)
  const node = restartable(name, await spawnAtPort(), spawnAtPort)
  await node.process.untilReady()
  return Object.assign(node, endpointAt(port))
}

function restartable(name: string, process: ServerProcess, spawn: () => Promise<ServerProcess>): RestartableNode {
  const node = {
    name,
    process,
    async restart(): Promise<void> {
      node.process = await spawn()
      await node.process.untilReady()
    },
  }
  return node
}
