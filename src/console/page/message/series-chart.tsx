// SPDX-License-Identifier: Apache-2.0
// Line chart of time series. Hovering shows the nearest values.
import type { TargetedPointerEvent } from 'preact'
import { useState } from 'preact/hooks'
import type { SeriesPart, SeriesRow } from '../../api/types.ts'
import { formatTime } from '../../component/format.ts'

type Point = Pick<SeriesRow, 'time' | 'value'>

interface SeriesChartProps {
  readonly lines: readonly (readonly [name: string, rows: readonly Point[]])[]
  readonly meta: Pick<SeriesPart['meta'], 'from' | 'to' | 'everyMs'> & Partial<Pick<SeriesPart['meta'], 'fn'>>
}

/** The number of colours in the palette. */
export const LINES_MAX = 8
const WIDTH = 600
const HEIGHT = 120

const formatValue = (value: number): string => value.toLocaleString('en', { maximumSignificantDigits: 8 })
const formatScale = (value: number): string => value.toLocaleString('en', { notation: 'compact', maximumSignificantDigits: 4 })

export function SeriesChart({ lines, meta: { from, to, everyMs, fn } }: SeriesChartProps) {
  /** Start time of the hovered interval. */
  const [hoveredMs, setHoveredMs] = useState<number>()
  const firstMs = Math.floor(Date.parse(from) / everyMs) * everyMs
  const steps = Math.max(1, Math.ceil((Date.parse(to) - firstMs) / everyMs) - 1)
  const values = lines.flatMap(([, rows]) => rows.map(({ value }) => value))
  const [bottom, top] = scaleOf(fn === 'count' || fn === 'sum' ? [0, ...values] : values)
  const xOf = (timeMs: number): number => ((timeMs - firstMs) / everyMs / steps) * WIDTH
  const coordinatesOf = ({ time, value }: Point): string =>
    `${xOf(Date.parse(time)).toFixed(1)},${(((top - value) / (top - bottom)) * HEIGHT).toFixed(1)}`
  const hover = (event: TargetedPointerEvent<SVGSVGElement>): void => {
    const { left, width } = event.currentTarget.getBoundingClientRect()
    const distanceOf = (timeMs: number): number => Math.abs(xOf(timeMs) / WIDTH - (event.clientX - left) / width)
    const times = lines.flatMap(([, rows]) => rows.map(({ time }) => Date.parse(time)))
    setHoveredMs(times.reduce((nearest, timeMs) => (distanceOf(timeMs) < distanceOf(nearest) ? timeMs : nearest), times[0] ?? firstMs))
  }
  const hovered = hoveredMs === undefined ? undefined : new Date(hoveredMs).toISOString()
  const shownOf = (rows: readonly Point[]): string => {
    const row = hovered === undefined ? rows.at(-1) : rows.find(({ time }) => time === hovered)
    return row === undefined ? '–' : formatValue(row.value)
  }
  return (
    <figure class="chart series">
      <div class="plot">
        <svg
          viewBox={`0 0 ${WIDTH} ${HEIGHT}`}
          preserveAspectRatio="none"
          role="img"
          aria-label={`Values from ${formatValue(Math.min(...values))} to ${formatValue(Math.max(...values))}`}
          onPointerMove={hover}
          onPointerLeave={() => setHoveredMs(undefined)}
        >
          {[0, HEIGHT / 2, HEIGHT].map((y) => (
            <line key={y} class="grid" x1="0" x2={WIDTH} y1={y} y2={y} />
          ))}
          {lines.map(([name, rows], at) => (
            <g key={name} class={`colour-${at}`}>
              <polyline points={rows.map(coordinatesOf).join(' ')} />
              {/* Lines bridge empty intervals, so dots mark the actual values. */}
              {fn !== 'count' && <path d={rows.map((row) => `M${coordinatesOf(row)}h0`).join('')} />}
            </g>
          ))}
          {hoveredMs !== undefined && <line class="pointed" x1={xOf(hoveredMs)} x2={xOf(hoveredMs)} y1="0" y2={HEIGHT} />}
        </svg>
        <span class="top">{formatScale(top)}</span>
        <span class="half">{formatScale((top + bottom) / 2)}</span>
        <span class="bottom">{formatScale(bottom)}</span>
      </div>
      <figcaption>
        <span>{formatTime(from)}</span>
        {hovered !== undefined && <b>{formatTime(hovered)}</b>}
        <span>{formatTime(to)}</span>
      </figcaption>
      <p class="legend">
        {lines.map(([name, rows], at) => (
          <span key={name} class={`colour-${at}`}>
            {name} <b>{shownOf(rows)}</b>
          </span>
        ))}
      </p>
    </figure>
  )
}

/** Chooses an axis range that contains the values and has round ends and a round midpoint. */
function scaleOf(values: readonly number[]): readonly [bottom: number, top: number] {
  const [least, most] = [Math.min(...values), Math.max(...values)]
  const step = 10 ** Math.floor(Math.log10((most - least || Math.abs(most) || 2) / 2))
  const bottom = Math.floor(least / step)
  return [bottom * step, (bottom + 2 * Math.max(1, Math.ceil((most / step - bottom) / 2))) * step]
}
