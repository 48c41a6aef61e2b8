// SPDX-License-Identifier: Apache-2.0
// The layout around every page: navigation sidebar and current user.

import type { ComponentChildren } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import type { Login } from '../api/admin-api.ts'
import { useStaleSince } from '../api/staleness.tsx'
import { formatTime } from '../component/format.ts'
import { visibleText } from '../component/visible-text.tsx'
import { CLUSTER_SECTIONS } from './page.ts'
import { linkTo } from './route.ts'

const NAVIGATION: readonly (readonly [heading: string, sections: readonly (readonly [section: string, name: string])[]])[] = [
  [
    '',
    [
      ['', 'Overview'],
      ['clients', 'Clients'],
      ['diagnosis', 'Why no messages?'],
    ],
  ],
  [
    'Messages',
    [
      ['topics', 'Topics'],
      ['search', 'Search'],
      ['retained', 'Retained'],
      ['delayed', 'Delayed'],
      ['schemas', 'Schemas'],
    ],
  ],
  [
    'MQTT',
    [
      ['sessions', 'Sessions'],
      ['subscriptions', 'Subscriptions'],
      ['shared-groups', 'Shared subscriptions'],
    ],
  ],
  [
    'Kafka',
    [
      ['kafka-topics', 'Kafka topics'],
      ['kafka-views', 'Kafka views'],
      ['kafka-groups', 'Consumer groups'],
      ['kafka-group-settings', 'Group settings'],
      ['kafka-transactions', 'Transactions'],
      ['kafka-acls', 'Kafka ACLs'],
      ['kafka-quotas', 'Kafka quotas'],
    ],
  ],
  [
    'AMQP',
    [
      ['queues', 'Queues'],
      ['exchanges', 'Exchanges'],
      ['policies', 'Policies'],
      ['vhosts', 'Virtual hosts'],
    ],
  ],
  [
    'RocketMQ',
    [
      ['rocketmq-topics', 'RocketMQ topics'],
      ['rocketmq-groups', 'RocketMQ groups'],
    ],
  ],
  [
    'Integration',
    [
      ['connectors', 'Connectors'],
      ['transforms', 'Transforms'],
      ['sites', 'Sites'],
    ],
  ],
  [
    'Live',
    [
      ['events', 'Events'],
      ['trace', 'Trace'],
      ['mqtt-client', 'MQTT client'],
    ],
  ],
  [
    'Administration',
    [
      ['cluster', 'Cluster'],
      ['tenants', 'Tenants'],
      ['access', 'Access'],
      ['operators', 'Operators'],
      ['configuration', 'Configuration'],
      ['changes', 'Held changes'],
      ['audit', 'Audit'],
    ],
  ],
]

interface LayoutProps {
  readonly login: Login
  readonly section: string
  /** Title of the current page. */
  readonly title: string
  readonly tenantSelect: ComponentChildren
  readonly onLogout: () => void
  readonly children: ComponentChildren
}

export function Layout({ login, section, title, tenantSelect, onLogout, children }: LayoutProps) {
  const staleSinceMs = useStaleSince()
  const main = useRef<HTMLElement>(null)
  /** Whether the menu is expanded. Only narrow screens collapse it. */
  const [isOpen, setOpen] = useState(false)
  useEffect(() => {
    document.title = `${visibleText(title)} · RobustMQ`
    setOpen(false)
    // Moves keyboard and screen reader focus to the new page.
    main.current?.focus({ preventScroll: true })
    scrollTo(0, 0)
  }, [title])
  return (
    <div class="frame">
      <header class={`side ${isOpen ? 'open' : ''}`}>
        <a class="brand" href={linkTo([])}>
          <img src="console/icon.svg" alt="" width="22" height="22" />
          RobustMQ
        </a>
        <button type="button" class="quiet menu" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
          Menu
        </button>
        <nav aria-label="Sections">
          {tenantSelect}
          <Menu login={login} section={section} />
        </nav>
        <div class="who">
          <span>
            <b>{login.username}</b> <span class="muted">role {login.role}</span>
          </span>
          <button type="button" class="quiet" onClick={onLogout}>
            Log out
          </button>
        </div>
      </header>
      <main ref={main} tabIndex={-1} class={staleSinceMs === undefined ? undefined : 'stale'}>
        {staleSinceMs !== undefined && (
          <p class="notice warn" role="status">
            This page could not be refreshed. It shows data from {formatTime(new Date(staleSinceMs).toISOString())}.
          </p>
        )}
        {children}
      </main>
    </div>
  )
}

/** One group is expanded at a time, so that the menu fits a screen of 720 pixels. */
function Menu({ login, section }: Pick<LayoutProps, 'login' | 'section'>) {
  const current = NAVIGATION.find(([, sections]) => sections.some(([path]) => path === section))?.[0]
  return (
    <>
      {NAVIGATION.map(([heading, sections]) => {
        const links = sections
          .filter(([path]) => login.tenant === undefined || !CLUSTER_SECTIONS.includes(path))
          .map(([path, name]) => (
            <a key={path} href={linkTo(path === '' ? [] : [path])} aria-current={path === section ? 'page' : undefined}>
              {name}
            </a>
          ))
        if (heading === '') return links
        return (
          <details key={heading} name="menu" open={heading === current}>
            <summary>{heading}</summary>
            {links}
            {heading === 'Administration' && <a href="api/docs">API</a>}
          </details>
        )
      })}
    </>
  )
}
