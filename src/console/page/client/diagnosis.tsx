// SPDX-License-Identifier: Apache-2.0
// The delivery diagnosis page: explains why a client receives no messages on a topic.
import type { TargetedSubmitEvent } from 'preact'
import { useState } from 'preact/hooks'
import { type AdminApi, queryOf } from '../../api/admin-api.ts'
import type { Client, PageResponse } from '../../api/types.ts'
import { textIn } from '../../component/dialog-form.tsx'
import { Title } from '../../component/title.tsx'
import { hasRole, type PageProps } from '../page.ts'
import { linkTo } from '../route.ts'
import { Findings } from './findings.tsx'

export function DiagnosisPage({ api, route: { query }, role }: PageProps) {
  const clientId = query.get('client') ?? ''
  const topic = query.get('topic') ?? ''
  return (
    <>
      <Title text="Why no messages?" note="Diagnose why a client receives no messages on a topic" />
      <DiagnosisForm key={`${clientId}\0${topic}`} api={api} clientId={clientId} topic={topic} />
      {clientId !== '' && topic !== '' && (
        <>
          <Findings key={`${clientId}\0${topic}`} api={api} clientId={clientId} topic={topic} />
          <p class="muted">
            See also: <a href={linkTo(['clients', clientId])}>the client</a>, <a href={linkTo(['topics', topic])}>messages on the topic</a>,{' '}
            <a href={linkTo(['subscriptions'], new URLSearchParams({ text: topic }))}>other subscribers</a>
            {hasRole(role, 'operator') && (
              <>
                , <a href={linkTo(['trace'], new URLSearchParams({ clientId }))}>a live packet trace</a>
              </>
            )}
            .
          </p>
        </>
      )}
    </>
  )
}

interface DiagnosisFormProps {
  readonly api: AdminApi
  readonly clientId: string
  readonly topic: string
}

const SUGGESTIONS_MAX = 20

function DiagnosisForm({ api, clientId, topic }: DiagnosisFormProps) {
  const [suggestions, setSuggestions] = useState<readonly string[]>([])
  const suggest = async (text: string): Promise<void> => {
    const page = await api.get<PageResponse<Client>>(`/clients${queryOf({ clientId: text, limit: SUGGESTIONS_MAX })}`)
    setSuggestions(page.data.map((client) => client.clientId))
  }
  const submit = (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault()
    const fields = new FormData(event.currentTarget)
    // The client id is not trimmed: trailing whitespace may be the cause.
    const params = { client: String(fields.get('client')), topic: textIn(fields, 'topic') ?? '' }
    location.hash = linkTo(['diagnosis'], new URLSearchParams(params))
  }
  return (
    <form class="panel question" onSubmit={submit}>
      <label class="field">
        <span>Client id</span>
        <input
          name="client"
          list="client-ids"
          defaultValue={clientId}
          required
          autocapitalize="none"
          autocomplete="off"
          spellcheck={false}
          onInput={(event) => void suggest(event.currentTarget.value).catch(() => {})}
        />
        <datalist id="client-ids">
          {suggestions.map((name) => (
            <option key={name} value={name} />
          ))}
        </datalist>
      </label>
      <label class="field">
        <span>Topic</span>
        <input
          name="topic"
          defaultValue={topic}
          placeholder="plant/line1"
          required
          autocapitalize="none"
          autocomplete="off"
          spellcheck={false}
        />
      </label>
      <button type="submit" class="main">
        Diagnose
      </button>
    </form>
  )
}
