// SPDX-License-Identifier: Apache-2.0
// The environment variables and the entry point of the container image. Paths below /app are relative to the working directory.
import { readFileSync } from 'node:fs'

const DOCKERFILE = readFileSync(new URL('../../../../Dockerfile', import.meta.url), 'utf8')

export const IMAGE_ENVIRONMENT: Readonly<Record<string, string>> = Object.fromEntries(
  [...DOCKERFILE.matchAll(/^(?:ENV| +) ?(ROBUSTMQ_\w+)=(?:\/app\/)?(\S+)/gm)].map(([, name, value]) => [name, value]),
)

const [program, ...words] = JSON.parse(/^ENTRYPOINT (.*)/m.exec(DOCKERFILE)?.[1] ?? '') as readonly string[]
const [, script = ''] = new RegExp(`ln -s /app/(\\S+) /usr/local/bin/${program}$`, 'm').exec(DOCKERFILE) ?? []

/** With the link on the image's PATH resolved. */
export const IMAGE_ENTRYPOINT: readonly string[] = ['node', script, ...words]
