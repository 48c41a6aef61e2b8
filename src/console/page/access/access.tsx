// SPDX-License-Identifier: Apache-2.0
// The Access page, with tabs for client users, ACL rules, bans and the resulting access.
import { Tabs, Title, tabIn } from '../../component/title.tsx'
import type { PageProps } from '../page.ts'
import { Bans } from './bans.tsx'
import { Listeners } from './listeners.tsx'
import { Rules } from './rules.tsx'
import { Users } from './users.tsx'

const TABS = [
  ['users', 'Users'],
  ['rules', 'ACL rules'],
  ['bans', 'Bans'],
  ['listeners', 'Who has access'],
] as const

const PANELS: ReadonlyMap<string, typeof Users> = new Map(Object.entries({ rules: Rules, bans: Bans, listeners: Listeners }))

export function AccessPage(props: PageProps) {
  const { query } = props.route
  const Panel = PANELS.get(tabIn(query, TABS)) ?? Users
  return (
    <>
      <Title text="Access" note="Client authentication and authorization" />
      <Tabs path={['access']} params={query} tabs={TABS} />
      <Panel {...props} />
    </>
  )
}
