// SPDX-License-Identifier: Apache-2.0
// Routes that list and show the channels and consumers of all brokers. A caller sees those of the connections that it sees.
import { hostOf, portOf } from '#base/address'
import type { Part, PartFilter } from '../admin/brokers.ts'
import type { ChannelSummary, ConsumerSummary } from '../admin/channel-summaries.ts'
import { sortKey } from '../admin/page.ts'
import { findConnection } from './connections.ts'
import { eachRow, list, type Row, show } from './listing.ts'
import { nodeName } from './nodes.ts'
import { notFound } from './reply.ts'
import { type ManagementRequest, READ, type Route } from './route.ts'

const TAGGED = { ...READ, tag: 'management' } as const

export const channelRoutes: readonly Route[] = [
  { ...READ, path: '/channels', handle: (request) => listChannels(request, {}) },
  { ...READ, path: '/vhosts/:vhost/channels', handle: (request) => listChannels(request, { vhost: request.vhost() }) },
  {
    ...TAGGED,
    path: '/connections/:name/channels',
    handle: async (request) => await listChannels(request, { name: (await findConnection(request, request.param('name'))).name }),
  },
  { ...TAGGED, path: '/channels/:name', handle: showChannel },
  { ...READ, path: '/consumers/:vhost?', handle: listConsumers },
]

async function listChannels(request: ManagementRequest, filter: PartFilter): Promise<Response> {
  const { deps, caller } = request
  return await list(request, {
    items: caller.connections === undefined ? [] : await deps.brokers.channels({ ...filter, ...caller.connections }),
    keyOf: ({ connection, number }) => sortKey(connection.vhost, connection.name, number),
    nameOf: ({ connection, number }) => channelName(connection, number),
    rowsOf: eachRow(channelRow),
  })
}

async function showChannel(request: ManagementRequest): Promise<Response> {
  const { brokers } = request.deps
  const wanted = request.param('name')
  const { name } = await findConnection(request, wanted.replace(/ \(\d+\)$/, ''))
  const [channels, consumers] = await Promise.all([brokers.channels({ name }), brokers.consumers({ name })])
  const found = channels.find(({ connection, number }) => channelName(connection, number) === wanted)
  if (found === undefined) throw notFound(`there is no channel '${wanted}'`)
  return show(request, {
    ...channelRow(found),
    consumer_details: consumers.filter(({ channel }) => channel === found.number).map(consumerRow),
  })
}

async function listConsumers(request: ManagementRequest): Promise<Response> {
  const { deps, caller, params } = request
  const vhost = params['vhost'] && request.existingVhost()
  return await list(request, {
    items: caller.connections === undefined ? [] : await deps.brokers.consumers({ vhost, ...caller.connections }),
    keyOf: ({ connection, queue, channel, tag }) => sortKey(connection.vhost, queue, connection.name, channel, tag),
    rowsOf: eachRow(consumerRow),
  })
}

const channelName = (connection: { readonly name: string }, number: number): string => `${connection.name} (${number})`

const peerFields = ({ peer }: { readonly peer: string }): Row => ({ peer_host: hostOf(peer), peer_port: portOf(peer) })

const channelRow = ({ connection, ...channel }: Part<ChannelSummary>): Row => ({
  name: channelName(connection, channel.number),
  number: channel.number,
  node: nodeName(connection.node),
  vhost: connection.vhost,
  user: connection.user,
  connection_details: { name: connection.name, ...peerFields(connection) },
  state: 'running',
  confirm: channel.mode === 'confirm',
  transactional: channel.mode === 'tx',
  consumer_count: channel.consumers,
  prefetch_count: channel.prefetch,
  global_prefetch_count: channel.globalPrefetch,
  messages_unacknowledged: channel.unacked,
  messages_unconfirmed: channel.mode === 'confirm' ? channel.unconfirmed : 0,
  messages_uncommitted: channel.uncommitted.messages,
  acks_uncommitted: channel.uncommitted.acks,
})

export const consumerRow = ({ connection, ...consumer }: Part<ConsumerSummary>): Row => ({
  consumer_tag: consumer.tag,
  queue: { name: consumer.queue, vhost: connection.vhost },
  channel_details: {
    name: channelName(connection, consumer.channel),
    number: consumer.channel,
    connection_name: connection.name,
    node: nodeName(connection.node),
    user: connection.user,
    ...peerFields(connection),
  },
  ack_required: !consumer.noAck,
  exclusive: consumer.isExclusive,
  prefetch_count: consumer.prefetch,
  arguments: consumer.argumentsJson && JSON.parse(consumer.argumentsJson),
  // Typed clients need a number, so 0 means no limit, as it does for the prefetch count.
  consumer_timeout: consumer.ackTimeoutMs ?? 0,
  ...(!consumer.mayBeStandby && { active: true, activity_status: 'up' }),
})
