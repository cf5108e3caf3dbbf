// Parses and formats Slurm hostlist expressions such as `n[1-3],m5`.

import { badUsage } from '../batch/getopt.ts'

const hostsMax = 65_536

/** @throws if the expression is not a valid hostlist */
export function hostnames(list: string): readonly string[] {
  return wordsOf(list).flatMap((word) => expand(word, word))
}

/** Splits at commas outside of brackets. */
function wordsOf(list: string): readonly string[] {
  return list.match(/(?:\[[^\]]*\]|[^\s,])+/g) ?? []
}

function expand(word: string, whole: string): readonly string[] {
  const match = /^([^[\]]*)\[([^\]]*)\](.*)$/.exec(word)
  if (!match) {
    if (!/[[\]]/.test(word)) return [word]
    throw badUsage('scontrol', `Invalid hostlist: ${whole}`)
  }
  const [, before = '', ranges = '', after = ''] = match
  const rest = expand(after, whole)
  const hosts = ranges.split(',').flatMap((range) => {
    const ends = /^(\d{1,9})(?:-(\d{1,9}))?$/.exec(range)
    const [first, last] = [Number(ends?.[1]), Number(ends?.[2] ?? ends?.[1])]
    if (!ends || last < first || (last - first + 1) * rest.length > hostsMax) {
      throw badUsage('scontrol', `Invalid hostlist: ${whole}`)
    }
    return Array.from({ length: last - first + 1 }, (_, at) =>
      String(first + at).padStart(ends[1]!.length, '0'),
    )
  })
  return hosts.flatMap((number) => rest.map((end) => `${before}${number}${end}`))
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
