// SPDX-License-Identifier: Apache-2.0
// Empty state of the user list. Warns if a client listener is reachable from other machines.
import type { AdminApi } from '../../api/admin-api.ts'
import type { ClusterMember, ListResponse } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'

const CLIENT_LISTENER = /^(mqtt|ws|kafka)/
const LOOPBACK = / (127(\.\d+){3}|\[::1\]|localhost):\d+/

export function NoUsers({ api }: { readonly api: AdminApi }) {
  const nodes = usePolled('listeners', 10_000, () => api.get<ListResponse<ClusterMember>>('/nodes'))
  return <>There are no users. {exposureOf(nodes.value?.data ?? [])}</>
}

function exposureOf(nodes: readonly ClusterMember[]): string {
  const listeners = nodes.flatMap(({ addresses = [] }) => addresses).filter((address) => CLIENT_LISTENER.test(address))
  const exposed = new Set(listeners.filter((address) => !LOOPBACK.test(address)))
  if (exposed.size > 0)
    return `Other machines can reach ${[...exposed].join(', ')}. Where anonymous clients are allowed, anyone may connect.`
  return listeners.length > 0 && nodes.every(({ answers }) => answers) ? 'Listeners accept connections from this machine only.' : ''
}
