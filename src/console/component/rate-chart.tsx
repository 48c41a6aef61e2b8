// SPDX-License-Identifier: Apache-2.0
// Line chart of recent rates, newest on the right. Hovering shows the values of a sample.
import type { TargetedPointerEvent } from 'preact'
import { useState } from 'preact/hooks'
import { formatDuration } from './format.ts'

interface Line {
  readonly name: 'in' | 'out'
  readonly values: readonly number[]
}

const WIDTH = 600
const HEIGHT = 120
/** Minimum span of the time axis, in samples. */
const VALUES_MIN = 31

interface RateChartProps {
  readonly lines: readonly Line[]
  /** The sampling interval. */
  readonly intervalMs: number
  readonly format: (rate: number) => string
  /** Factor between unit prefixes: 1024 for bytes, so that axis labels are round. */
  readonly unitBase?: number
}

export function RateChart({ lines, intervalMs, format, unitBase = 1000 }: RateChartProps) {
  /** The hovered sample, counted back from the newest. */
  const [hovered, setHovered] = useState<number>()
  const steps = Math.max(VALUES_MIN, ...lines.map(({ values }) => values.length)) - 1
  const top = roundUp(Math.max(unitBase === 1000 ? 1 : unitBase, ...lines.flatMap(({ values }) => values)), unitBase)
  const xOf = (back: number): number => WIDTH - (back * WIDTH) / steps
  const pointsOf = (values: readonly number[]): string =>
    values.map((value, at) => `${xOf(values.length - 1 - at).toFixed(1)},${(HEIGHT - (value * HEIGHT) / top).toFixed(1)}`).join(' ')
  const areaOf = (values: readonly number[]): string =>
    `${xOf(values.length - 1).toFixed(1)},${HEIGHT} ${pointsOf(values)} ${WIDTH},${HEIGHT}`
  const valueAt = (values: readonly number[]): number | undefined => values.at(-1 - (hovered ?? 0))
  const now = lines.map(({ name, values }) => `${name} ${format(values.at(-1) ?? 0)}`).join(', ')
  const hover = (event: TargetedPointerEvent<SVGSVGElement>): void => {
    const { left, width } = event.currentTarget.getBoundingClientRect()
    const back = Math.round(((left + width - event.clientX) / width) * steps)
    setHovered(Math.max(0, Math.min(back, (lines[0]?.values.length ?? 1) - 1)))
  }
  return (
    <figure class="chart">
      <div class="plot">
        <svg
          viewBox={`0 0 ${WIDTH} ${HEIGHT}`}
          preserveAspectRatio="none"
          role="img"
          aria-label={`Now: ${now}`}
          onPointerMove={hover}
          onPointerLeave={() => setHovered(undefined)}
        >
          {[0, 0.5, 1].map((share) => (
            <line key={share} class="grid" x1="0" x2={WIDTH} y1={HEIGHT * share} y2={HEIGHT * share} />
          ))}
          {lines.map(({ name, values }) => values.length > 1 && <polygon key={name} class={name} points={areaOf(values)} />)}
          {lines.map(({ name, values }) => (
            <polyline key={name} class={name} points={pointsOf(values)} />
          ))}
          {hovered !== undefined && <line class="pointed" x1={xOf(hovered)} x2={xOf(hovered)} y1="0" y2={HEIGHT} />}
        </svg>
        <span class="top">{format(top)}</span>
        <span class="half">{format(top / 2)}</span>
      </div>
      <figcaption>
        <span>{formatDuration((steps * intervalMs) / 1000)} ago</span>
        <span class="legend">
          {lines.map(({ name, values }) => (
            <span key={name} class={name}>
              {name} {hovered !== undefined && <b>{format(valueAt(values) ?? 0)}</b>}
            </span>
          ))}
        </span>
        <span>{hovered === undefined || hovered === 0 ? 'now' : `${formatDuration((hovered * intervalMs) / 1000)} ago`}</span>
      </figcaption>
    </figure>
  )
}

/** Rounds up to 1, 2 or 5 times a power of ten within the unit, which keeps the axis stable under small changes. */
function roundUp(value: number, unitBase: number): number {
  const unit = unitBase ** Math.floor(Math.log(value) / Math.log(unitBase))
  const power = 10 ** Math.floor(Math.log10(value / unit))
  return unit * power * ([1, 2, 5, 10].find((step) => step * power * unit >= value) ?? 10)
}
