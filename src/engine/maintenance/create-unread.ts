// SPDX-License-Identifier: Apache-2.0
// Connects the surveys of readers to the node's logs and topic settings.
import { must } from '#base/assert'
import type { Ports } from '#base/port/ports'
import type { RetentionHoldSource } from '#contract/client/retention-holds'
import type { TenantId } from '#contract/record/tenant'
import type { TopicResolver } from '#contract/topic/topic-resolver'
import type { LogTable } from '../catalogue/log-table.ts'
import { UnreadRuns } from '../log/maintenance/unread-runs.ts'
import type { StripeMachine } from '../log/stripe-machine.ts'
import { tenantOf } from '../log/tenant-name.ts'
import { HoldSurveys } from '../unread/hold-surveys.ts'
import type { UnreadMonitor } from '../unread/unread-monitor.ts'

/** The step of a relocation on a disk whose size is unknown. */
const COPY_BYTES = 32 * 1024 * 1024

export interface UnreadWiring {
  readonly table: () => LogTable
  readonly sourceOf: (tenant: TenantId) => RetentionHoldSource | undefined
  /** Undefined until a tenant's topic settings are loaded. */
  readonly settingsOf: (tenant: TenantId) => TopicResolver | undefined
  /** Undefined if disk space is not monitored. */
  readonly monitor: () => UnreadMonitor | undefined
}

export interface NodeUnread {
  readonly surveys: HoldSurveys
  /** For a stored log of topics, or a partition. */
  readonly runsOf: (machine: StripeMachine) => UnreadRuns
}

export function createUnread({ clock, logger }: Pick<Ports, 'clock' | 'logger'>, deps: UnreadWiring): NodeUnread {
  const { table, sourceOf, settingsOf, monitor } = deps
  const endsOf = (tenant: TenantId) =>
    new Map(
      table()
        .replicasOf(tenant)
        .flatMap(({ isHeld, machine }) => (isHeld ? [] : [[machine.log, machine.end] as const])),
    )
  const surveys = new HoldSurveys({ clock, logger, sourceOf, endsOf, focusOf: (tenant) => monitor()?.topicsOf(tenant) ?? [] })
  const runsOf = (machine: StripeMachine): UnreadRuns => {
    const description = must(table().describe(machine.log), 'a maintained log is in the table')
    const { model, partition } = description
    const tenant = tenantOf(description)
    const keptMs = (topic: string): number | undefined => {
      const settings = settingsOf(tenant)
      // A partition's policy says whether its age spares unread records.
      if (settings === undefined || partition !== undefined) return Number.POSITIVE_INFINITY
      return settings.keepsUnread(topic) ? settings.unreadAge(topic, model).value : undefined
    }
    const source = {
      holds: () => surveys.of(tenant),
      requestSurvey: () => surveys.request(tenant, machine.log),
      keptMs,
      copyBytesMax: () => monitor()?.copyBytesMax ?? COPY_BYTES,
    }
    return new UnreadRuns(machine, source, partition?.index)
  }
  return { surveys, runsOf }
}
