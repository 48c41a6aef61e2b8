// SPDX-License-Identifier: Apache-2.0
// The table of connections and traffic by protocol.
import type { Flow, Traffic } from '../../api/traffic.ts'
import { formatBytes, formatCount, formatRate } from '../../component/format.ts'
import { hasConnections, inProtocolOrder, protocolLabel } from '../../component/protocol.ts'
import { type Column, Table } from '../../component/table.tsx'
import { linkTo } from '../route.ts'

export function ProtocolTable({ stats: { protocols }, rates }: Traffic) {
  const rate = (figure: keyof Flow, format: (value: number) => string) => (name: string) => {
    const value = rates?.protocols[name]?.[figure]
    return value === undefined ? '–' : format(value)
  }
  const total = (figure: keyof Flow) => (name: string) => formatCount(protocols[name]?.[figure] ?? 0)
  const connections = (protocol: string) =>
    hasConnections(protocol) ? (
      <a href={linkTo(['clients'], new URLSearchParams({ protocol }))}>{formatCount(protocols[protocol]?.connections ?? 0)}</a>
    ) : (
      '–'
    )
  const columns: readonly Column<string>[] = [
    { title: 'Protocol', render: protocolLabel },
    { title: 'Connections', kind: 'number', render: connections },
    { title: 'In /s', kind: 'number', render: rate('messagesIn', formatRate) },
    { title: 'Out /s', kind: 'number', render: rate('messagesOut', formatRate) },
    { title: 'Data in /s', kind: 'number', isWide: true, render: rate('bytesIn', formatBytes) },
    { title: 'Data out /s', kind: 'number', isWide: true, render: rate('bytesOut', formatBytes) },
    { title: 'Total in', kind: 'number', isWide: true, render: total('messagesIn') },
    { title: 'Total out', kind: 'number', isWide: true, render: total('messagesOut') },
  ]
  const names = inProtocolOrder(Object.keys(protocols)).filter((name) => hasConnections(name) || protocols[name]?.messagesIn !== 0)
  return <Table label="Protocols" entries={names} keyOf={(name) => name} columns={columns} />
}
