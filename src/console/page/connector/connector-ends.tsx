// SPDX-License-Identifier: Apache-2.0
// Where a connector reads and writes, as its settings say. The API has already removed their secrets.
import type { Connector, ConnectorType } from '../../api/types.ts'

const ADDRESS_KEYS = ['url', 'brokers', 'directory', 'file']
/** The settings that name a place within a sink. */
const TARGET_KEYS = ['topic', 'database', 'table', 'collection', 'index', 'measurement', 'stream', 'exchange', 'queue']
const ITEMS_MAX = 3

type End = readonly [label: string, text: string]

/** A list has strings, or in a link tables with a filter. */
function valueText(value: unknown): string {
  const items = [value ?? []].flat().map((item) => String(typeof item === 'object' && 'filter' in item ? item.filter : item))
  return items.slice(0, ITEMS_MAX).join(', ') + (items.length > ITEMS_MAX ? ` and ${items.length - ITEMS_MAX} more` : '')
}

function endsOf(settings: Connector['settings'], direction: ConnectorType['direction']): readonly End[] {
  const texts = (keys: readonly string[], isNamed: boolean): readonly string[] =>
    keys.filter((key) => valueText(settings[key]) !== '').map((key) => (isNamed ? `${key} ` : '') + valueText(settings[key]))
  const end = (label: string, plain: readonly string[], named: readonly string[] = []): End => [
    label,
    [...texts(plain, false), ...texts(named, true)].join(', '),
  ]
  switch (direction) {
    case 'out':
      return [end('From', ['filter']), end('Where', ['where']), end('To', ADDRESS_KEYS, TARGET_KEYS)]
    case 'in':
      return [end('From', ADDRESS_KEYS, ['filter', 'queue']), end('Where', ['where']), end('To', [], ['topic', 'to_queue', 'to_exchange'])]
    case 'both':
      return [end('Peer', ADDRESS_KEYS), end('Topics', ['topics'], ['up', 'down'])]
  }
}

export function ConnectorEnds({ of, types }: { readonly of: Connector; readonly types: readonly ConnectorType[] }) {
  const direction = types.find(({ type }) => type === of.type)?.direction
  if (direction === undefined) return null
  return (
    <>
      {endsOf(of.settings, direction)
        .filter(([, text]) => text !== '')
        .map(([label, text]) => (
          <div key={label} class="detail">
            <span class="muted">{label}</span> <code>{text}</code>
          </div>
        ))}
    </>
  )
}
