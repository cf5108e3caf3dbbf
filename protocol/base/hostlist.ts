// Parses Slurm hostlist expressions such as `n[1-3],m5`.

const hostsMax = 65_536

/** Returns undefined if the expression is malformed or names too many hosts. */
export function expandHostlist(list: string): string[] | undefined {
  const hosts: string[] = []
  for (const word of list.match(/(?:\[[^[\]]*\]|[^\s,])+/g) ?? []) {
    const named = expandWord(word)
    if (!named || hosts.length + named.length > hostsMax) return undefined
    for (const host of named) hosts.push(host)
  }
  return hosts
}

function expandWord(word: string): string[] | undefined {
  let hosts = ['']
  // Every second part is the content of a pair of brackets.
  for (const [at, part] of word.split(/\[([^[\]]*)\]/).entries()) {
    const endings = at % 2 === 0 ? [part] : expandRanges(part)
    if (!endings || /[[\]]/.test(part) || hosts.length * endings.length > hostsMax) return undefined
    hosts = hosts.flatMap((host) => endings.map((ending) => host + ending))
  }
  return hosts
}

function expandRanges(ranges: string): string[] | undefined {
  const numbers: string[] = []
  for (const range of ranges.split(',')) {
    const [, from, to = from] = /^(\d{1,9})(?:-(\d{1,9}))?$/.exec(range) ?? []
    const [first, last] = [Number(from), Number(to)]
    if (!from || last < first || numbers.length + last - first >= hostsMax) return undefined
    for (let one = first; one <= last; one++) numbers.push(String(one).padStart(from.length, '0'))
  }
  return numbers
}
