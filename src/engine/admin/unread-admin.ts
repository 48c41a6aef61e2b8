// SPDX-License-Identifier: Apache-2.0
// Names the readers whose unread messages take the disk, with the command that releases each: in an alarm, and in an admin route.
import * as z from 'zod'
import { type Alarms, summarize } from '#base/alarms'
import type { Component } from '#base/component'
import { formatSize } from '#base/config/text/size'
import { shellWords } from '#base/text/shell-word'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import type { ReaderBacklog } from '#contract/client/cluster/disk-pressure'
import { READER_KINDS } from '#contract/client/retention-holds'
import { type ApiRoute, MISSING_NODES, missingIn, tenantRoute } from '#contract/http/route'
import type { TenantId } from '#contract/record/tenant'

/** The first answer may take a survey of all sessions. */
const QUERY_MS_MAX = 15_000
const [KIB, MIB] = [1024, 1024 * 1024]

export interface UnreadBacklogs {
  /** What the readers hold on this node's disk, the largest first. */
  unreadBacklogs(): Promise<readonly ReaderBacklog[]>
}

/** Undefined for `default`, and in a tenant's own API. */
export type TenantNames = (tenant: TenantId) => string | undefined

const READER = z
  .object({
    kind: z.enum(READER_KINDS),
    name: z.string(),
    tenant: z.string().optional().describe('Absent for the tenant of the request.'),
    filters: z.array(z.string()),
    bytes: z.number().int().describe('Estimated from a sample. Readers of the same topics hold the same bytes.'),
    node: z.number().int().describe('The node on whose disk the reader holds the most.'),
    isRefusing: z.boolean().describe('Whether publishers are refused for its topics.'),
    command: z.string().describe('The command that releases its messages unread, for a POSIX shell.'),
  })
  .meta({ id: 'UnreadReader' })

export function unreadRoute(nodes: ClusterQueries, engine: UnreadBacklogs, nameOf: TenantNames): () => ApiRoute {
  const service = nodes.share('unread', { list: () => engine.unreadBacklogs() })
  const list = async () => {
    const { answers, missing } = await service.all('list', [], { withinMs: QUERY_MS_MAX })
    const all = answers.flatMap(({ node, value }) => value.map((reader) => ({ ...reader, node }))).sort((a, b) => b.bytes - a.bytes)
    const readers = new Map<string, z.input<typeof READER>>()
    for (const { kind, name, tenant: id, filters, bytes, node, isRefusing, release } of all) {
      const tenant = nameOf(id)
      const command = commandOf({ name, release }, tenant)
      const key = `${kind} ${name} ${command}`
      const known = readers.get(key) ?? { kind, name, tenant, filters: [...filters], bytes, node, isRefusing, command }
      readers.set(key, { ...known, isRefusing: known.isRefusing || isRefusing })
    }
    return { data: [...readers.values()], meta: missingIn(missing) }
  }
  return () =>
    tenantRoute(
      {
        method: 'get',
        path: '/unread',
        tag: 'Storage',
        summary: 'List the readers whose unread messages take the most disk space',
        role: 'viewer',
        reply: z.object({ data: z.array(READER), meta: z.object(MISSING_NODES) }),
      },
      list,
    )
}

/** `readers` is undefined while there is no reason for an alarm. */
export const unreadAlarm = (readers: () => readonly ReaderBacklog[] | undefined, nameOf: TenantNames): Component => ({
  name: 'unread messages',
  start: async () => {},
  stop: async () => {},
  reportAlarms: (alarms: Alarms) => {
    const all = readers()
    const refusing = all?.filter(({ isRefusing }) => isRefusing) ?? []
    const describe = (some: readonly ReaderBacklog[]): string =>
      summarize(some.map((reader) => describeReader(reader, nameOf(reader.tenant)))) ??
      'their readers are unknown, as in a suspended tenant'
    const advice = 'Let the readers catch up, release their messages or enlarge the disk'
    alarms.report('unread_messages', all && `unread messages are filling the disk. ${advice}: ${describe(all)}`)
    alarms.report(
      'unread_refusals',
      refusing[0] && `publishers are refused, because unread messages fill the disk. ${advice}: ${describe(refusing)}`,
    )
  },
})

function describeReader(reader: ReaderBacklog, tenant: string | undefined): string {
  const { kind, name, bytes, filters } = reader
  const unit = bytes < 10 * MIB ? KIB : MIB
  return `${kind} '${name}' holds ${formatSize(Math.round(bytes / unit) * unit)} of ${filters.join(', ')} (${commandOf(reader, tenant)})`
}

function commandOf({ name, release }: Pick<ReaderBacklog, 'name' | 'release'>, tenant: string | undefined): string {
  const words = release.flatMap((word) => (word === name && name.startsWith('-') ? ['--', word] : word))
  return shellWords(['robustmq', 'ctl', ...words.toSpliced(2, 0, ...(tenant === undefined ? [] : [`--tenant=${tenant}`]))])
}
