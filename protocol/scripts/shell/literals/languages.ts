// Recognizes the language of a script from its interpreter, its first line or its name.

import { basename } from '../posix-path.ts'

export type Language =
  | 'shell'
  | 'python'
  | 'r'
  | 'perl'
  | 'julia'
  | 'matlab'
  | 'snakemake'
  | 'make'
  | 'other'

const languages: readonly (readonly [Language, program: RegExp, file: RegExp])[] = [
  ['shell', /^(ba|da|k|z|t?c)?sh$/, /\.((ba|k|z|t?c)?sh|slurm|sbatch|pbs|lsf|sge|qsub|job)$/],
  ['python', /^(i?python|pypy)[\d.]*$/, /\.py$/],
  ['r', /^(R|Rscript)$/, /\.([Rr]|Rmd)$/],
  ['perl', /^perl[\d.]*$/, /\.p[lm]$/],
  ['julia', /^julia$/, /\.jl$/],
  ['matlab', /^(matlab|octave)$/, /\.m$/],
  ['snakemake', /^snakemake$/, /^Snakefile$|\.smk$/],
  ['make', /^g?make$/, /^(GNUm|[Mm])akefile$|\.mk$/],
  ['other', /^(ruby|node|lua|tclsh)$/, /\.(rb|js|lua|tcl|nf|do)$/],
]

export function languageOfProgram(program: string): Language | undefined {
  return languages.find(([, name]) => name.test(program))?.[0]
}

export function languageOfName(path: string): Language | undefined {
  const name = basename(path)
  return languages.find(([, , file]) => file.test(name))?.[0]
}

/** Returns the language that the `#!` line selects, if the text has one. */
export function languageOfText(text: string): Language | undefined {
  const line = /^#!(.*)/.exec(text.slice(0, 512))?.[1]
  if (line === undefined) return undefined
  const known = line.split(/\s+/).flatMap((word) => languageOfProgram(basename(word)) ?? [])
  return known[0] ?? 'other'
}
