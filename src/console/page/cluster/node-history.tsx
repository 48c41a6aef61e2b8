// SPDX-License-Identifier: Apache-2.0
// The resource usage and traffic of one node over time.
import type { ClusterMember, ListResponse } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { Failure } from '../../component/failure.tsx'
import { FilterSelect } from '../../component/search.tsx'
import { HistoryCharts, RangeSelect, RESOURCE_CHARTS, TRAFFIC_CHARTS } from '../overview/history-charts.tsx'
import type { PageProps } from '../page.ts'

const CHARTS = [...RESOURCE_CHARTS, ...TRAFFIC_CHARTS]

export function NodeHistory({ api, route }: Pick<PageProps, 'api' | 'route'>) {
  const nodes = usePolled('nodes', 10_000, () => api.get<ListResponse<ClusterMember>>('/nodes'))
  const options = nodes.value?.data.map(({ nodeId }) => [String(nodeId), `Node ${nodeId}`] as const) ?? []
  const node = route.query.get('node') ?? options[0]?.[0]
  return (
    <>
      <Failure of={nodes.failure} />
      <div class="line">
        <FilterSelect path={route.path} params={route.query} name="node" label="Node" options={options} />
        <RangeSelect route={route} />
      </div>
      {node !== undefined && <HistoryCharts api={api} route={route} charts={CHARTS} node={node} />}
    </>
  )
}
