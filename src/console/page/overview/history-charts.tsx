// SPDX-License-Identifier: Apache-2.0
// Charts of the history that the nodes record, and the selector of their time range.
import { type AdminApi, queryOf } from '../../api/admin-api.ts'
import type { History, HistoryPoint, ProtocolTraffic } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { Failure } from '../../component/failure.tsx'
import { formatBytes, formatPercent, formatRate } from '../../component/format.ts'
import { inProtocolOrder, protocolLabel, protocolRank } from '../../component/protocol.ts'
import { RateChart } from '../../component/rate-chart.tsx'
import { FilterSelect } from '../../component/search.tsx'
import type { PageRoute } from '../route.ts'

interface Series {
  readonly name: string
  readonly colour?: number
  readonly read: (point: HistoryPoint) => number
}

interface Chart {
  readonly title: string
  readonly lines: (points: readonly HistoryPoint[]) => readonly Series[]
  readonly format: (value: number) => string
  readonly unitBase?: number
}

/** `lines` are by legend label. */
const fixed =
  (lines: Readonly<Record<string, Series['read']>>): Chart['lines'] =>
  () =>
    Object.entries(lines).map(([name, read]) => ({ name, read }))

/** A line for each protocol that was active in the time range. */
const byProtocol =
  (figure: keyof ProtocolTraffic): Chart['lines'] =>
  (points) =>
    inProtocolOrder(points.flatMap(({ protocols }) => Object.keys(protocols).filter((name) => protocols[name]?.[figure] !== 0))).map(
      (name) => ({
        name: protocolLabel(name),
        colour: protocolRank(name),
        read: ({ protocols }) => protocols[name]?.[figure] ?? 0,
      }),
    )

const TOTAL_COLOUR = 7
const BYTES = { format: formatBytes, unitBase: 1024 }
export const TRAFFIC_CHARTS: readonly Chart[] = [
  {
    title: 'Messages per second',
    lines: fixed({ in: ({ total }) => total.messagesIn, out: ({ total }) => total.messagesOut, dropped: (point) => point.messagesDropped }),
    format: formatRate,
  },
  { title: 'Data per second', lines: fixed({ in: ({ total }) => total.bytesIn, out: ({ total }) => total.bytesOut }), ...BYTES },
  { title: 'Messages in by protocol', lines: byProtocol('messagesIn'), format: formatRate },
  { title: 'Messages out by protocol', lines: byProtocol('messagesOut'), format: formatRate },
]
export const RESOURCE_CHARTS: readonly Chart[] = [
  { title: 'CPU', lines: fixed({ 'of one core': (point) => point.cpuPercent }), format: formatPercent },
  { title: 'Memory', lines: fixed({ resident: (point) => point.memoryBytes }), ...BYTES },
  { title: 'Disk', lines: fixed({ used: (point) => point.diskUsedBytes }), ...BYTES },
  {
    title: 'Connections',
    lines: (points) => [
      { name: 'connected', colour: TOTAL_COLOUR, read: ({ total }) => total.connections },
      ...byProtocol('connections')(points),
    ],
    format: formatRate,
  },
]

const RANGES = [
  ['5m', 'Last 5 minutes'],
  ['1h', 'Last hour'],
  ['24h', 'Last 24 hours'],
] as const

export const RangeSelect = ({ route: { path, query } }: { readonly route: PageRoute }) => (
  <FilterSelect path={path} params={query} name="range" label="Time range" options={RANGES} />
)

interface HistoryChartsProps {
  readonly api: AdminApi
  readonly route: PageRoute
  readonly charts: readonly Chart[]
  /** By default, the sum of all nodes. */
  readonly node?: string
}

export function HistoryCharts({ api, route, charts, node }: HistoryChartsProps) {
  const range = route.query.get('range') ?? '5m'
  const path = `/history${queryOf({ range, node })}`
  const { value: history, failure } = usePolled(path, range === '5m' ? 2000 : 10_000, () => api.get<History>(path))
  const steps = history === undefined ? [] : stepsOf(history.data, history.meta.stepMs)
  const missing = history?.meta.missingNodes ?? []
  return (
    <>
      <Failure of={failure} />
      <div class="columns pairs">
        {charts.map(({ title, lines, ...scale }) => (
          <section key={title} class="panel" aria-label={title}>
            <h2>{title}</h2>
            <RateChart
              {...scale}
              intervalMs={history?.meta.stepMs ?? 0}
              lines={lines(history?.data ?? []).map(({ read, ...line }) => ({
                ...line,
                values: steps.map((point) => point && read(point)),
              }))}
            />
          </section>
        ))}
      </div>
      {missing.length > 0 && (
        <p class="muted small">
          The charts lack the history of {missing.length === 1 ? 'node' : 'nodes'} {missing.join(', ')}.
        </p>
      )}
    </>
  )
}

/** One entry per step since the oldest point; undefined during downtime. */
export function stepsOf<Point extends { readonly time: string }>(points: readonly Point[], stepMs: number): readonly (Point | undefined)[] {
  const firstMs = Date.parse(points[0]?.time ?? '')
  const steps: Point[] = []
  for (const point of points) steps[(Date.parse(point.time) - firstMs) / stepMs] = point
  return Array.from(steps)
}
