// SPDX-License-Identifier: Apache-2.0
// Detail page of a schema: topic bindings, payload validation and versions.
import { useRef, useState } from 'preact/hooks'
import { type AdminApi, type StoredItem, segmentOf } from '../../api/admin-api.ts'
import type { SchemaDetail, SchemaVersion } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { DialogForm, SelectField } from '../../component/dialog-form.tsx'
import { Failure } from '../../component/failure.tsx'
import { formatTime } from '../../component/format.ts'
import { Outcome, Title } from '../../component/title.tsx'
import type { ActionRunner } from '../../component/use-action-runner.ts'
import { useEditor } from '../../resource/use-editor.ts'
import { hasRole, type PageProps } from '../page.ts'
import { linkTo } from '../route.ts'
import { COMPATIBILITIES, labelOf, prettyPrint, SCHEMA_TYPES } from './labels.ts'
import { PayloadCheck } from './payload-check.tsx'
import { SchemaForm } from './schema-form.tsx'
import { SchemaTopicsPanel } from './schema-topics.tsx'

export function SchemaPage({ api, role, name }: PageProps & { readonly name: string }) {
  const path = `/schemas/${segmentOf(name)}`
  const schema = usePolled(`schema ${name}`, 2_000, async () => (await api.find<SchemaDetail>(path)) ?? null)
  const editor = useEditor({ api, role }, schema.refresh)
  const { actions } = editor
  const isAdmin = hasRole(role, 'admin')
  const { data: versions = [], meta } = schema.value ?? {}
  const [newest] = versions
  const opened = useRef<Promise<StoredItem | undefined> | undefined>(undefined)
  const readOnOpening = (): void => {
    opened.current = api.read(path).catch(() => undefined)
  }
  const setCompatibility = async (fields: FormData): Promise<unknown> => {
    const body = { compatibility: fields.get('compatibility') }
    return actions.send(
      api.send('PUT', `${path}/compatibility`, body, (await opened.current)?.condition),
      'The compatibility level was saved.',
    )
  }
  return (
    <>
      <p class="way">
        <a href={linkTo(['schemas'])}>Schemas</a>
      </p>
      <Title text={name} note={newest && labelOf(newest.type, SCHEMA_TYPES)}>
        {newest && <SchemaForm editor={editor} latest={newest} />}
      </Title>
      <Outcome of={actions} />
      <Failure of={schema.failure} />
      {schema.value === null && <p class="empty">There is no schema with this name.</p>}
      {meta?.problem !== undefined && <p class="notice warn">This schema is unusable, so its topics refuse messages: {meta.problem}</p>}
      {meta && newest && (
        <>
          <div class="columns">
            <SchemaTopicsPanel api={api} role={role} schema={name} topics={meta.topics} actions={actions} />
            <PayloadCheck key={newest.type} api={api} path={path} type={newest.type} />
          </div>
          <div class="line">
            <h2>Versions</h2>
            <span class="muted">
              A payload must match at least one version. New versions {labelOf(meta.compatibility, COMPATIBILITIES)}.
            </span>
            {isAdmin && (
              <DialogForm text="Change compatibility" submitLabel="Change" onOpen={readOnOpening} onSend={setCompatibility}>
                <SelectField name="compatibility" label="New versions" options={COMPATIBILITIES} value={meta.compatibility} />
              </DialogForm>
            )}
          </div>
          <Versions versions={versions} api={api} path={path} actions={isAdmin ? actions : undefined} />
        </>
      )}
    </>
  )
}

interface VersionsProps {
  readonly versions: readonly SchemaVersion[]
  /** Undefined if the user lacks permission to delete versions. */
  readonly actions: ActionRunner | undefined
  readonly api: AdminApi
  readonly path: string
}

/** The latest version starts expanded. */
function Versions({ versions, actions, api, path }: VersionsProps) {
  const [chosen, setChosen] = useState<number>()
  const open = chosen ?? versions[0]?.version
  return (
    <ul class="panel messages" aria-label="Versions">
      {versions.map(({ version, createdAt, schema }) => (
        <li key={version}>
          <button type="button" class="row" aria-expanded={version === open} onClick={() => setChosen(version === open ? 0 : version)}>
            <b>{version}</b>
            <span class="muted">{formatTime(createdAt)}</span>
            <span />
            <code class="payload">{version !== open && schema.replace(/\s+/g, ' ').slice(0, 300)}</code>
          </button>
          {version === open && (
            <div class="body">
              <pre class="payload">{prettyPrint(schema)}</pre>
              {actions !== undefined && versions.length > 1 && (
                <ConfirmedButton
                  text="Delete"
                  question={`Delete version ${version}?`}
                  explanation="Payloads that match only this version will become invalid. Consumers can still fetch it by its id."
                  api={api}
                  actions={actions}
                  change={['DELETE', `${path}/versions/${version}?keepIds=true`]}
                  notice={`Version ${version} was deleted.`}
                />
              )}
            </div>
          )}
        </li>
      ))}
    </ul>
  )
}
