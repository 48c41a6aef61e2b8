// SPDX-License-Identifier: Apache-2.0
// The delivery diagnosis page: explains why a client receives no messages on a topic.
import type { TargetedSubmitEvent } from 'preact'
import { useState } from 'preact/hooks'
import { type AdminApi, queryOf } from '../../api/admin-api.ts'
import type { Connection, PageResponse } from '../../api/types.ts'
import { SelectField, textIn } from '../../component/dialog-form.tsx'
import { PROTOCOLS } from '../../component/protocol.ts'
import { Title } from '../../component/title.tsx'
import type { PageProps } from '../page.ts'
import { useSubmission } from '../route.ts'
import { Findings } from './findings.tsx'

export function DiagnosisPage({ api, route }: PageProps) {
  const { query } = route
  const { run, submit } = useSubmission(route)
  const clientId = query.get('client') ?? ''
  const topic = query.get('topic') ?? ''
  const protocol = query.get('protocol') ?? undefined
  return (
    <>
      <Title text="Why no messages?" note="Diagnose why a client receives no messages on a topic or queue" />
      <DiagnosisForm key={`form ${query}`} api={api} clientId={clientId} topic={topic} protocol={protocol} onSubmit={submit} />
      {clientId !== '' && topic !== '' && <Findings key={run} api={api} clientId={clientId} topic={topic} protocol={protocol} />}
    </>
  )
}

interface DiagnosisFormProps {
  readonly api: AdminApi
  readonly clientId: string
  readonly topic: string
  readonly protocol: string | undefined
  readonly onSubmit: (input: URLSearchParams) => void
}

const SUGGESTIONS_MAX = 20

function DiagnosisForm({ api, clientId, topic, protocol, onSubmit }: DiagnosisFormProps) {
  const [suggestions, setSuggestions] = useState<readonly string[]>([])
  const suggest = async (text: string): Promise<void> => {
    const page = await api.get<PageResponse<Connection>>(`/connections${queryOf({ clientId: text, limit: SUGGESTIONS_MAX })}`)
    setSuggestions([...new Set(page.data.flatMap((row) => row.clientIds ?? (row.clientId || row.id)))])
  }
  const submit = (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault()
    const fields = new FormData(event.currentTarget)
    // The client id is not trimmed: trailing whitespace may be the cause.
    const params = { client: String(fields.get('client')), topic: textIn(fields, 'topic') ?? '' }
    const chosen = textIn(fields, 'protocol')
    onSubmit(new URLSearchParams({ ...params, ...(chosen && { protocol: chosen }) }))
  }
  return (
    <form class="panel question" onSubmit={submit}>
      <label class="field">
        <span>Client id or connection</span>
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
        <span>Topic or queue</span>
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
      <SelectField name="protocol" label="Protocol" options={[['', 'Detect'], ...PROTOCOLS]} value={protocol ?? ''} />
      <button type="submit" class="main">
        Diagnose
      </button>
    </form>
  )
}
