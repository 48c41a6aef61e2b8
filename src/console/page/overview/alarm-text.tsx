// SPDX-License-Identifier: Apache-2.0
// An alarm's message, with a link to the page that shows its cause.
import type { Alarm } from '../../api/types.ts'
import { linkTo } from '../route.ts'

type Cause = readonly [text: string, section: string, tab?: string]

const RESOURCES: Cause = ['resource usage', 'cluster', 'history']
const NODES: Cause = ['nodes and groups', 'cluster']
const ARCHIVES: Cause = ['archives', 'cluster', 'archives']
const UNREAD: Cause = ['unread messages', 'cluster', 'logs']
const CONNECTORS: Cause = ['connectors', 'connectors']
const SITES: Cause = ['sites', 'sites']

/** A trial needs no link, because its banner is on every page. */
const CAUSES: Readonly<Record<Alarm['name'], Cause | undefined>> = {
  memory: RESOURCES,
  disk: RESOURCES,
  unread_messages: UNREAD,
  unread_refusals: UNREAD,
  slow_disk: RESOURCES,
  open_files: RESOURCES,
  event_loop: RESOURCES,
  replicas: NODES,
  zone_quorum: NODES,
  divergence: NODES,
  link: NODES,
  clock: NODES,
  clock_jump: NODES,
  group_load: ['splits', 'cluster', 'splits'],
  settings: ['differences', 'configuration', 'differences'],
  held_change: ['held changes', 'changes'],
  connector: CONNECTORS,
  connector_lag: CONNECTORS,
  site_link: SITES,
  site_silent: SITES,
  archive: ARCHIVES,
  archive_lag: ARCHIVES,
  external_store: ARCHIVES,
  backup: ['continuous backup', 'cluster', 'archives'],
  trial: undefined,
  blocked_readers: ['message logs', 'cluster', 'logs'],
  refused_publish: ['clients', 'clients'],
  tenant_quota: ['tenants', 'tenants'],
}

/** Advice to look up with `ctl` what the linked page shows. */
const LOOKUP_ADVICE = /: robustmq ctl [^;]+ shows (?:why|how many)|\. See robustmq ctl changes$/g

interface AlarmTextProps {
  readonly alarm: { readonly name: string; readonly node: number; readonly message: string }
  /** The sections that cannot be linked from here. */
  readonly closed?: readonly string[]
}

export function AlarmText({ alarm: { name, node, message }, closed = [] }: AlarmTextProps) {
  // A newer node may raise an alarm that this console does not know.
  const cause: Cause | undefined = CAUSES[name as Alarm['name']]
  if (cause === undefined || closed.includes(cause[1])) return <>{message}</>
  const [text, section, show] = cause
  const query = new URLSearchParams({ ...(show !== undefined && { show }), ...(cause === RESOURCES && { node: String(node) }) })
  return (
    <>
      {message.replace(LOOKUP_ADVICE, '')} · <a href={linkTo([section], query)}>Show {text}</a>
    </>
  )
}
