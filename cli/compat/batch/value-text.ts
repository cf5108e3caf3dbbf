// Formats values that appear in the output of several batch systems.

import { two } from '../../base/output.ts'

/** Formats a time in the local time zone, as Slurm prints it. */
export function slurmInstant(epochMs: number): string {
  const at = new Date(epochMs)
  return (
    `${at.getFullYear()}-${two(at.getMonth() + 1)}-${two(at.getDate())}T` +
    `${two(at.getHours())}:${two(at.getMinutes())}:${two(at.getSeconds())}`
  )
}

/** Formats a time as `Fri Nov 20 18:00:00 2026`, in the local time zone. */
export function ctime(epochMs: number): string {
  const at = new Date(epochMs)
  const [day, month, date, year] = at.toDateString().split(' ')
  return `${day} ${month} ${date} ${at.toTimeString().slice(0, 8)} ${year}`
}

/** Escapes text for XML. */
export function escaped(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;')
}

/** Formats a local time as `11/20/2026 18:00:00`. */
export function usInstant(epochMs: number): string {
  const at = new Date(epochMs)
  const date = `${two(at.getMonth() + 1)}/${two(at.getDate())}/${at.getFullYear()}`
  return `${date} ${at.toTimeString().slice(0, 8)}`
}

/** Formats a duration as `HH:MM:SS`. The hours may exceed 23. */
export function hoursText(seconds: number): string {
  const [hours, minutes] = [Math.floor(seconds / 3_600), Math.floor(seconds / 60) % 60]
  return `${two(hours)}:${two(minutes)}:${two(seconds % 60)}`
}

/** Fits text into a column as one word, because callers split the line at spaces. */
export function cell(text: string, width: number): string {
  return text.replace(/\s+/g, '_').slice(0, width).padEnd(width)
}
