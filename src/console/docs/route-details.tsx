// SPDX-License-Identifier: Apache-2.0
// A collapsible entry for one route: parameters, response, errors and an example.
import { useEffect, useState } from 'preact/hooks'
import { curlExample } from './example.ts'
import { type Field, fieldsOf, textOf, typeText } from './fields.ts'
import { isStream, type OpenApi, type Route, schemaOf } from './open-api.ts'

interface RouteDetailsProps {
  readonly document: OpenApi
  readonly route: Route
  /** Whether the URL fragment points to this route. */
  readonly isLinked: boolean
}

export function RouteDetails({ document, route, isLinked }: RouteDetailsProps) {
  const { id, method, path, operation } = route
  const [isOpen, setOpen] = useState(isLinked)
  useEffect(() => {
    if (isLinked) setOpen(true)
  }, [isLinked])
  const onToggle = (details: HTMLDetailsElement): void => {
    setOpen(details.open)
    // Keeps the URL shareable.
    if (details.open) history.replaceState(null, '', `#${id}`)
  }
  const role = /^Role: (\w+)/.exec(operation.description)?.[1]
  return (
    <details id={id} class="panel route" open={isOpen} onToggle={(event) => onToggle(event.currentTarget)}>
      <summary>
        <span class={`method ${method.toLowerCase()}`}>{method}</span>
        <code>{path}</code>
        <span class="summary">{operation.summary}</span>
        <span class="pill">{role ?? 'no login'}</span>
      </summary>
      {isOpen && <Body document={document} route={route} />}
    </details>
  )
}

function Body({ document, route }: { readonly document: OpenApi; readonly route: Route }) {
  const { parameters = [], requestBody, responses, 'x-command-line': commandLine } = route.operation
  const body = schemaOf(requestBody?.content)
  const [status = '', reply] = Object.entries(responses).findLast(([code]) => code.startsWith('2')) ?? []
  const response = schemaOf(reply?.content)
  const failures = Object.entries(responses).filter(([code]) => !code.startsWith('2'))
  const parametersIn = (place: string): readonly Field[] =>
    parameters
      .filter((parameter) => parameter.in === place)
      .map(({ name, required = false, schema }) => ({
        name,
        depth: 0,
        type: typeText(document, schema),
        isRequired: required,
        text: textOf(document, schema),
      }))
  return (
    <div class="body">
      <Fields title="Path parameters" fields={parametersIn('path')} />
      <Fields title="Query" fields={parametersIn('query')} />
      {body && <Fields title="Body" fields={fieldsOf(document, body)} />}
      {response ? (
        <Fields
          title={isStream(route.operation) ? 'Response: a stream of server-sent events' : `Response (${status})`}
          fields={fieldsOf(document, response)}
          isResponse
        />
      ) : (
        <p>
          <b>Response ({status})</b> without content.
        </p>
      )}
      <h3>Errors</h3>
      <table>
        <tbody>
          {failures.map(([code, { description }]) => (
            <tr key={code}>
              <th scope="row">{code}</th>
              <td>{description}</td>
            </tr>
          ))}
        </tbody>
      </table>
      <h3>Example</h3>
      <pre>{curlExample(document, route, location.origin)}</pre>
      {commandLine !== undefined && (
        <>
          <p>With the CLI:</p>
          <pre>{commandLine}</pre>
        </>
      )}
    </div>
  )
}

/** Words between backticks are code. */
const withCode = (text: string) => text.split('`').map((part, at) => (at % 2 === 1 ? <code key={part}>{part}</code> : part))

interface FieldsProps {
  readonly title: string
  readonly fields: readonly Field[]
  readonly isResponse?: boolean
}

function Fields({ title, fields, isResponse = false }: FieldsProps) {
  if (fields.length === 0) return null
  return (
    <>
      <h3>{title}</h3>
      <table>
        <tbody>
          {fields.map(({ name, depth, type, isRequired, text }, at) => (
            <tr key={at}>
              <th scope="row" class={`depth-${depth}`}>
                <code>{name}</code>
                {!isResponse && isRequired && <span class="required"> required</span>}
              </th>
              <td class="type">{type}</td>
              <td>{withCode(text)}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </>
  )
}
