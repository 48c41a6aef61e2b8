// SPDX-License-Identifier: Apache-2.0
// Root component: shows the login form, then routes the URL to a page.

import type { FunctionComponent } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import { AdminApi, type Effects, type Login, loginIn, logOut } from '../api/admin-api.ts'
import { readLogin, readSelectedTenant, storeLogin, storeSelectedTenant } from '../api/login-storage.ts'
import { useTraffic } from '../api/traffic.ts'
import { EffectsDialog } from '../component/effects.tsx'
import { ErrorBoundary } from '../component/error-boundary.tsx'
import { AccessPage } from './access/access.tsx'
import { ExchangePage } from './amqp/exchange.tsx'
import { ExchangesPage } from './amqp/exchanges.tsx'
import { PoliciesPage } from './amqp/policies.tsx'
import { QueuePage } from './amqp/queue.tsx'
import { QueuesPage } from './amqp/queues.tsx'
import { VhostsPage } from './amqp/vhosts.tsx'
import { ClientPage } from './client/client.tsx'
import { ClientsPage } from './client/clients.tsx'
import { ConnectionPage } from './client/connection.tsx'
import { DiagnosisPage } from './client/diagnosis.tsx'
import { SessionsPage } from './client/sessions.tsx'
import { SharedSubscriptionPage, SharedSubscriptionsPage } from './client/shared-subscriptions.tsx'
import { SubscriptionsPage } from './client/subscriptions.tsx'
import { ClusterPage } from './cluster/cluster.tsx'
import { ConfigurationPage } from './cluster/configuration.tsx'
import { TrialBanner } from './cluster/trial-banner.tsx'
import { ConnectorPage } from './connector/connector.tsx'
import { ConnectorsPage } from './connector/connectors.tsx'
import { SitesPage } from './connector/sites.tsx'
import { TransformsPage } from './connector/transforms.tsx'
import { KafkaAclsPage } from './kafka/kafka-acls.tsx'
import { KafkaGroupPage } from './kafka/kafka-group.tsx'
import { KafkaGroupsPage } from './kafka/kafka-groups.tsx'
import { KafkaGroupSettingsPage, KafkaQuotasPage } from './kafka/kafka-settings.tsx'
import { KafkaTopicPage } from './kafka/kafka-topic.tsx'
import { KafkaTopicsPage } from './kafka/kafka-topics.tsx'
import { KafkaTransactionsPage } from './kafka/kafka-transactions.tsx'
import { Layout } from './layout.tsx'
import { EventsPage } from './live/events.tsx'
import { MqttClientPage } from './live/mqtt-client.tsx'
import { TracePage } from './live/trace.tsx'
import { LoginDialog, LoginPage } from './login.tsx'
import { DelayedPage } from './message/delayed.tsx'
import { MessageStatusPage } from './message/message-status.tsx'
import { RetainedPage } from './message/retained.tsx'
import { SearchPage } from './message/search-page.tsx'
import { TopicPage } from './message/topic.tsx'
import { TopicsPage } from './message/topics.tsx'
import { KafkaViewsPage, RocketmqTopicsPage } from './message/views.tsx'
import { AuditPage } from './operator/audit.tsx'
import { HeldChangesPage } from './operator/held-changes.tsx'
import { OperatorsPage } from './operator/operators-page.tsx'
import { OverviewPage, TenantOverviewPage } from './overview/overview.tsx'
import { CLUSTER_SECTIONS, type PageProps } from './page.ts'
import { RocketmqGroupPage } from './rocketmq/rocketmq-group.tsx'
import { RocketmqGroupsPage } from './rocketmq/rocketmq-groups.tsx'
import { linkTo, useRoute } from './route.ts'
import { SchemaPage } from './schema/schema.tsx'
import { SchemasPage } from './schema/schemas.tsx'
import { TenantSelect } from './tenant/tenant-select.tsx'
import { TenantPage, TenantsPage } from './tenant/tenants.tsx'

/** Title and component of each page, by first path segment. */
const PAGES: ReadonlyMap<string, readonly [title: string, Page: FunctionComponent<PageProps>]> = new Map([
  ['diagnosis', ['Why no messages?', DiagnosisPage]],
  ['clients', ['Clients', ClientsPage]],
  ['sessions', ['Sessions', SessionsPage]],
  ['subscriptions', ['Subscriptions', SubscriptionsPage]],
  ['shared-groups', ['Shared subscriptions', SharedSubscriptionsPage]],
  ['topics', ['Topics', TopicsPage]],
  ['search', ['Search', SearchPage]],
  ['retained', ['Retained messages', RetainedPage]],
  ['delayed', ['Delayed messages', DelayedPage]],
  ['schemas', ['Schemas', SchemasPage]],
  ['transforms', ['Transforms', TransformsPage]],
  ['connectors', ['Connectors', ConnectorsPage]],
  ['sites', ['Sites', SitesPage]],
  ['kafka-topics', ['Kafka topics', KafkaTopicsPage]],
  ['kafka-views', ['Kafka views', KafkaViewsPage]],
  ['kafka-groups', ['Consumer groups', KafkaGroupsPage]],
  ['kafka-group-settings', ['Group settings', KafkaGroupSettingsPage]],
  ['kafka-transactions', ['Transactions', KafkaTransactionsPage]],
  ['kafka-acls', ['Kafka ACLs', KafkaAclsPage]],
  ['kafka-quotas', ['Kafka quotas', KafkaQuotasPage]],
  ['rocketmq-topics', ['RocketMQ topics', RocketmqTopicsPage]],
  ['rocketmq-groups', ['RocketMQ groups', RocketmqGroupsPage]],
  ['queues', ['Queues', QueuesPage]],
  ['exchanges', ['Exchanges', ExchangesPage]],
  ['policies', ['Policies', PoliciesPage]],
  ['vhosts', ['Virtual hosts', VhostsPage]],
  ['events', ['Events', EventsPage]],
  ['trace', ['Trace', TracePage]],
  ['mqtt-client', ['MQTT client', MqttClientPage]],
  ['cluster', ['Cluster', ClusterPage]],
  ['configuration', ['Configuration', ConfigurationPage]],
  ['tenants', ['Tenants', TenantsPage]],
  ['access', ['Access', AccessPage]],
  ['operators', ['Operators', OperatorsPage]],
  ['changes', ['Held changes', HeldChangesPage]],
  ['audit', ['Audit', AuditPage]],
])
/** Detail pages, whose second path segment names the resource. */
const DETAILS: ReadonlyMap<string, FunctionComponent<PageProps & { readonly name: string }>> = new Map([
  ['clients', ClientPage],
  ['connections', ConnectionPage],
  ['shared-groups', SharedSubscriptionPage],
  ['topics', TopicPage],
  ['message-status', MessageStatusPage],
  ['kafka-topics', KafkaTopicPage],
  ['kafka-groups', KafkaGroupPage],
  ['rocketmq-groups', RocketmqGroupPage],
  ['queues', QueuePage],
  ['exchanges', ExchangePage],
  ['schemas', SchemaPage],
  ['connectors', ConnectorPage],
  ['tenants', TenantPage],
])
/** Sections that also work on a node that serves no clients. */
const ALWAYS_AVAILABLE: readonly string[] = ['cluster', 'configuration', 'tenants', 'access', 'operators', 'changes', 'audit']

export function App() {
  const [login, setLogin] = useState(readLogin)
  const [selected, setSelected] = useState(readSelectedTenant)
  const [notice, setNotice] = useState('')
  const select = (next: string | undefined): void => {
    storeSelectedTenant(next)
    setSelected(next)
  }
  const change = (next: Login | undefined): void => {
    setNotice('')
    if (next === undefined && login !== undefined) {
      select(undefined)
      logOut(login).catch(({ message }: Error) =>
        setNotice(`This browser is logged out, but its token may be valid until it expires. ${message}`),
      )
    }
    storeLogin(next)
    setLogin(next)
  }
  if (login === undefined) return <LoginPage notice={notice} onLogin={change} />
  const current = loginIn(login, selected)
  const tenant = current.tenant ?? selected
  // The key discards all that was loaded for another tenant.
  return <Console key={tenant ?? ''} login={current} tenant={tenant} onChange={change} selectTenant={select} />
}

interface ConsoleProps extends Pick<PageProps, 'selectTenant'> {
  readonly login: Login
  readonly tenant: string | undefined
  /** Called with undefined on logout. */
  readonly onChange: (login: Login | undefined) => void
}

interface Question {
  readonly effects: Effects
  readonly resolve: (isAccepted: boolean) => void
}

function Console({ login, tenant, onChange, selectTenant }: ConsoleProps) {
  /** Set while requests are blocked until the user logs in again. */
  const [waiting, setWaiting] = useState<{ readonly resume: (login: Login) => void }>()
  /** The changes that wait for the user to accept their effects. */
  const [[question], setQuestions] = useState<readonly Question[]>([])
  const api = useMemo(
    () =>
      new AdminApi(login, tenant, {
        logIn: () => new Promise((resume) => setWaiting({ resume })),
        confirm: (effects) => new Promise((resolve) => setQuestions((all) => [...all, { effects, resolve }])),
      }),
    [],
  )
  const answer = (isAccepted: boolean): void => {
    setQuestions((all) => all.slice(1))
    question?.resolve(isAccepted)
  }
  const logInAgain = (next: Login): void => {
    onChange(next)
    setWaiting(undefined)
    waiting?.resume(next)
  }
  const route = useRoute()
  // Polled on every page, because it also tells whether the node serves clients.
  const traffic = useTraffic(api)
  const isClosed = login.tenant !== undefined && CLUSTER_SECTIONS.includes(route.path[0] ?? '')
  const [section = '', name] = isClosed ? [] : route.path
  const [title, Page] = PAGES.get(section) ?? ['Overview', undefined]
  const Detail = name === undefined ? undefined : DETAILS.get(section)
  const common = { api, username: login.username, role: login.role, route, selectTenant }

  return (
    <Layout
      login={login}
      section={section === 'connections' ? 'clients' : section}
      title={name ?? title}
      tenantSelect={<TenantSelect api={api} login={login} onSelect={selectTenant} />}
      onLogout={() => onChange(undefined)}
    >
      {login.tenant === undefined && <TrialBanner api={api} role={login.role} />}
      <ErrorBoundary link={linkTo(route.path, route.query)}>
        {traffic.value === null && Page !== undefined && !ALWAYS_AVAILABLE.includes(section) ? (
          <p class="empty">This node serves no clients.</p>
        ) : Detail !== undefined && name !== undefined ? (
          <Detail key={name} name={name} {...common} />
        ) : Page !== undefined ? (
          <Page {...common} />
        ) : tenant !== undefined ? (
          <TenantOverviewPage api={api} tenant={tenant} traffic={traffic} />
        ) : (
          <OverviewPage api={api} route={route} traffic={traffic} />
        )}
      </ErrorBoundary>
      {question && <EffectsDialog key={question} effects={question.effects} onAnswer={answer} />}
      {waiting && <LoginDialog onLogin={logInAgain} />}
    </Layout>
  )
}
