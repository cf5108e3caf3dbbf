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
