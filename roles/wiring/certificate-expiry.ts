// SPDX-License-Identifier: Apache-2.0
// Reads when the certificates of the client and HTTP listeners expire.
import { kafkaListenersOf } from '#base/config/kafka-listener'
import { adminTlsOf, LISTENER_SECTIONS, listenersOf, managementListenersOf, sectionListenersOf } from '#base/config/listener'
import type { Config } from '#base/config/schema'
import type { Ports } from '#base/port/ports'
import type { NodeStatus } from '#contract/http/management'
import { expiriesOf } from '#runtime'

export async function certificatesOf({ files }: Pick<Ports, 'files'>, config: Config): ReturnType<NodeStatus['certificates']> {
  const listeners = [
    ...listenersOf(config),
    ...LISTENER_SECTIONS.flatMap((section) => sectionListenersOf(config, section)),
    ...kafkaListenersOf(config),
    ...managementListenersOf(config),
    { tls: adminTlsOf(config) },
  ]
  const paths = listeners.flatMap(({ tls }) =>
    tls === undefined ? [] : [tls.pair, ...tls.others].map(({ cert }) => cert).concat(tls.ca ?? []),
  )
  const contents = await Promise.all(Array.from(new Set(paths), async (path) => ({ path, bytes: await files.read(path) })))
  return contents.flatMap((file) => expiriesOf(file).map((expiresMs) => ({ path: file.path, expiresMs })))
}
