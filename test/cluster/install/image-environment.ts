// SPDX-License-Identifier: Apache-2.0
// The environment variables of the container image.
import { readFileSync } from 'node:fs'

export const IMAGE_ENVIRONMENT: Readonly<Record<string, string>> = Object.fromEntries(
  [...readFileSync(new URL('../../../../Dockerfile', import.meta.url), 'utf8').matchAll(/^(?:ENV| +) ?(ROBUSTMQ_\w+)=(\S+)/gm)].map(
    ([, name, value]) => [name, value],
  ),
)
