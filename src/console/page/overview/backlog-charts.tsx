// SPDX-License-Identifier: Apache-2.0
// The recorded depth of a queue or group, and the rates of a queue.
import { queryOf } from '../../api/admin-api.ts'
import type { Backlog, BacklogHistory } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { Failure } from '../../component/failure.tsx'
import { formatCount, formatRate } from '../../component/format.ts'
import { RateChart } from '../../component/rate-chart.tsx'
import type { PageProps } from '../page.ts'
import { RangeSelect, stepsOf } from './history-charts.tsx'

/** The newest point is drawn as "now" while the next one may still be on its way. */
const MEASURING_MS = 10_000

export function BacklogCharts({
  api,
  route,
  kind,
  name,
  vhost,
}: Pick<PageProps, 'api' | 'route'> & Pick<Backlog, 'kind' | 'name' | 'vhost'>) {
  const path = `/backlogs/history${queryOf({ kind, name, vhost, range: route.query.get('range') ?? '5m' })}`
  const { value: history, failure } = usePolled(path, 5000, () => api.find<BacklogHistory>(path))
  const steps = history === undefined ? [] : stepsUntilNow(history)
  const line = (field: 'messages' | 'published' | 'delivered') => ({ name: field, values: steps.map((point) => point?.[field]) })
  const { stepMs = 0, missingNodes = [] } = history?.meta ?? {}
  return (
    <>
      <Failure of={failure} />
      <div class="columns pairs">
        <section class="panel" aria-label="Backlog">
          <div class="title">
            <h2>Backlog</h2>
            <div class="actions">
              <RangeSelect route={route} />
            </div>
          </div>
          <RateChart intervalMs={stepMs} format={formatCount} lines={[line('messages')]} />
        </section>
        {kind === 'queue' && (
          <section class="panel" aria-label="Messages per second">
            <h2 class="title">Messages per second</h2>
            <RateChart intervalMs={stepMs} format={formatRate} lines={[line('published'), line('delivered')]} />
          </section>
        )}
      </div>
      {history?.data.length === 0 && <p class="muted small">No history yet. Recording starts with the next measurement.</p>}
      {missingNodes.length > 0 && <p class="muted small">History recorded by node {missingNodes.join(', ')} is unavailable.</p>}
    </>
  )
}

function stepsUntilNow({ data, meta: { stepMs, now } }: BacklogHistory) {
  const lateMs = Date.parse(now) - Date.parse(data.at(-1)?.time ?? now) - MEASURING_MS
  return [...stepsOf(data, stepMs), ...Array.from({ length: Math.floor(lateMs / stepMs) }, () => undefined)]
}
