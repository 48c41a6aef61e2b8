// SPDX-License-Identifier: Apache-2.0
// A list of name-value pairs.

type Fact = readonly [name: string, value: string, note?: string]

export const Facts = ({ rows }: { readonly rows: readonly Fact[] }) => (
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
