// SPDX-License-Identifier: Apache-2.0
// The page of one connector: the lag of a Kafka mirror, or the dead letters of any other type.
import { segmentOf } from '../../api/admin-api.ts'
import type { Connector } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import type { PageProps } from '../page.ts'
import { DeadLettersPage } from './dead-letters.tsx'
import { MIRROR_TYPE, MirrorPage } from './mirror.tsx'

export function ConnectorPage(props: PageProps & { readonly name: string }) {
  const { api, name } = props
  const { value, failure } = usePolled(`connector ${name}`, 60_000, () => api.get<Connector>(`/connectors/${segmentOf(name)}`))
  if (value === undefined && failure === undefined) return null
  return value?.type === MIRROR_TYPE ? <MirrorPage {...props} /> : <DeadLettersPage {...props} />
}
