// Parses and formats Slurm hostlist expressions such as `n[1-3],m5`.

import { expandHostlist } from '../../../protocol/base/hostlist.ts'
import { badUsage } from '../batch/getopt.ts'

/** @throws if the expression is not a valid hostlist */
export function hostnames(list: string): readonly string[] {
  const hosts = expandHostlist(list)
  if (hosts) return hosts
  throw badUsage('scontrol', `Invalid hostlist: ${list}`)
}

/** Builds a hostlist, merging adjacent names that differ only in their trailing number. */
export function hostlist(hosts: readonly string[]): string {
  const groups: { readonly before: string; readonly width: number; ends: [number, number][] }[] = []
  for (const host of hosts) {
    const [, before = host, digits = ''] = /^(.*?)(\d{1,9})$/.exec(host) ?? []
    const [number, width] = [Number(digits), digits.startsWith('0') ? digits.length : 0]
    const last = groups.at(-1)
    if (
      !last ||
      digits === '' ||
      last.before !== before ||
      last.width !== width ||
      last.ends.length === 0
    ) {
      groups.push({ before, width, ends: digits === '' ? [] : [[number, number]] })
    } else if (last.ends.at(-1)![1] === number - 1) last.ends.at(-1)![1] = number
    else last.ends.push([number, number])
  }
  return groups
    .map(({ before, width, ends }) => {
      const shown = (number: number): string => String(number).padStart(width, '0')
      const ranges = ends
        .map(([first, last]) => (first === last ? shown(first) : `${shown(first)}-${shown(last)}`))
        .join(',')
      return /[-,]/.test(ranges) ? `${before}[${ranges}]` : `${before}${ranges}`
    })
    .join(',')
}
