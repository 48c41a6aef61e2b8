// SPDX-License-Identifier: Apache-2.0
// A list of name-value pairs.
import type { ComponentChildren } from 'preact'

type Property = readonly [name: string, value: ComponentChildren, note?: string]

export const PropertyList = ({ rows }: { readonly rows: readonly Property[] }) => (
  <dl class="facts">
    {rows.map(([name, value, note]) => (
      <div key={name}>
        <dt>{name}</dt>
        <dd>
          {value} {note !== undefined && <span class="muted">{note}</span>}
        </dd>
      </div>
    ))}
  </dl>
)
