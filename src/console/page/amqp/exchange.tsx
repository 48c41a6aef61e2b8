// SPDX-License-Identifier: Apache-2.0
// Detail page of an AMQP exchange and its bindings.
import type { AmqpExchange } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { Failure } from '../../component/failure.tsx'
import { Outcome, Title } from '../../component/title.tsx'
import { DeleteButton } from '../../resource/resource-form.tsx'
import { useEditor } from '../../resource/use-editor.ts'
import { AmqpTestMessage } from '../message/test-message.tsx'
import { hasRole, type PageProps } from '../page.ts'
import { linkTo } from '../route.ts'
import { ArgumentsNote } from './arguments.tsx'
import { Bindings } from './bindings.tsx'
import { featuresOf } from './exchanges.tsx'
import { apiPath, resourceOf } from './vhost.tsx'

const POLL_INTERVAL_MS = 5_000

export function ExchangePage({ api, role, route }: PageProps) {
  const { vhost, name } = resourceOf(route)
  const path = apiPath('exchanges', { vhost, name })
  const polled = usePolled(path, POLL_INTERVAL_MS, async () => (await api.find<AmqpExchange>(path)) ?? null)
  const editor = useEditor({ api, role }, polled.refresh)
  const { actions } = editor
  const exchange = polled.value
  return (
    <>
      <p class="way">
        <a href={linkTo(['exchanges'])}>Exchanges</a>
      </p>
      <Title text={name} note={exchange && `${exchange.type}, ${featuresOf(exchange)}, virtual host ${vhost}`}>
        {exchange && !exchange.internal && hasRole(role, 'operator') && (
          <AmqpTestMessage api={api} actions={actions} section="exchanges" to={exchange} />
        )}
        {exchange && !name.startsWith('amq.') && (
          <DeleteButton
            editor={editor}
            resource="exchanges"
            item={exchange}
            explanation="Its bindings will be deleted, and publishing to it will fail."
          />
        )}
      </Title>
      <Outcome of={actions} />
      <Failure of={polled.failure} />
      {exchange === null && <p class="empty">There is no exchange with this name.</p>}
      {exchange && (
        <>
          <ArgumentsNote of={exchange} />
          <Bindings api={api} role={role} route={route} side="source" />
        </>
      )}
    </>
  )
}
