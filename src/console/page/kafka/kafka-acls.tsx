// SPDX-License-Identifier: Apache-2.0
// Lists Kafka ACLs, and lets admins create and delete them.
import type { KafkaAcl, ListResponse } from '../../api/types.ts'
import { Search, searchTextOf } from '../../component/search.tsx'
import type { Column } from '../../component/table.tsx'
import { labelOf } from '../../resource/form-fields.ts'
import { ResourcePage } from '../../resource/resource-page.tsx'
import type { PageProps } from '../page.ts'
import { linkTo } from '../route.ts'

const SEARCHES = [
  ['principal', 'Principal'],
  ['name', 'Resource'],
] as const

const resourceText = ({ resourceType, patternType }: KafkaAcl): string =>
  labelOf(resourceType).toLowerCase() + (patternType === 'prefixed' ? ' prefix' : '')

/** As Kafka's tools spell it: DescribeConfigs. */
const operationText = ({ operation }: KafkaAcl): string => operation.charAt(0).toUpperCase() + operation.slice(1)

const COLUMNS: readonly Column<KafkaAcl>[] = [
  { title: 'Principal', kind: 'text', render: ({ principal }) => principal },
  { title: 'Permission', render: ({ permission }) => <b class={permission === 'deny' ? 'bad' : 'good'}>{permission}</b> },
  { title: 'Operation', render: operationText },
  {
    title: 'Resource',
    kind: 'text',
    render: (acl) => (
      <>
        {resourceText(acl)} <code>{acl.name}</code>
      </>
    ),
  },
  { title: 'Host', kind: 'text', render: ({ host }) => (host === '*' ? 'any' : host) },
]

export function KafkaAclsPage(props: PageProps) {
  const { path, query } = props.route
  const [principal, name] = [searchTextOf(query, 'principal', true), searchTextOf(query, 'name')]
  const notice = (saved: object): string => {
    const { length } = (saved as ListResponse<KafkaAcl>).data
    return length === 1 ? 'The ACL was saved.' : `${length} ACLs were saved.`
  }
  return (
    <ResourcePage
      {...props}
      resource="kafka-acls"
      title="Kafka ACLs"
      tools={
        <a class="button" href={linkTo(['access'], new URLSearchParams({ show: 'listeners' }))}>
          Who has access
        </a>
      }
      filter={{ principal, name, patternType: name && 'match' }}
      columns={COLUMNS}
      empty={principal || name ? 'No matching ACLs.' : 'There are no Kafka ACLs.'}
      addition={{
        text: 'Add ACLs',
        preset: { resourceType: 'topic' },
        schemas: { operation: { title: 'Operations', description: 'Each operation makes one ACL.' } },
        notice,
      }}
      deletion={(acl) => ({
        question: 'Delete this ACL?',
        explanation: `${acl.principal}: ${acl.permission} ${operationText(acl)} on ${resourceText(acl)} ${acl.name}, from host ${acl.host}.`,
        notice: 'The ACL was deleted.',
      })}
    >
      <Search path={path} params={query} by={SEARCHES} placeholder="The whole name" />
    </ResourcePage>
  )
}
