// SPDX-License-Identifier: Apache-2.0
// Links to a topic, and turns search text into a topic filter.
import { linkTo } from '../route.ts'

export const TopicLink = ({ topic }: { readonly topic: string }) => (
  <a href={linkTo(['topics', topic])} title={topic}>
    <code>{topic}</code>
  </a>
)

/** Turns search text into a topic filter. Text without wildcards also matches its subtopics. */
export const filterOf = (text: string | undefined): string | undefined =>
  text === undefined || /[+#]/.test(text) ? text : `${text.replace(/\/$/, '')}/#`
