// Defines the syntax tree of a shell script, as far as it determines which files the script uses.

export interface Parameter {
  readonly kind: 'parameter'
  readonly name: string
  readonly isQuoted: boolean
  /** `#` for the length, or `!` for indirection. */
  readonly prefix?: string
  readonly index?: Word
  readonly operator?: string
  readonly operand?: Word
  readonly replacement?: Word
}

export type WordPart =
  | { readonly kind: 'text'; readonly text: string; readonly isQuoted: boolean }
  | Parameter
  | { readonly kind: 'substitution'; readonly body: Statement; readonly isQuoted: boolean }
  | { readonly kind: 'process'; readonly body: Statement }
  | { readonly kind: 'arithmetic'; readonly expression: Word }
  | { readonly kind: 'array'; readonly words: readonly Word[] }

export type Word = readonly WordPart[]

export interface Redirection {
  readonly operator: string
  readonly descriptor: string
  /** For a here-document, its body, which the parser sets when it reaches the end of the line. */
  target: Word
  line: number
}

export interface SimpleCommand {
  readonly kind: 'simple'
  readonly line: number
  /** Including the leading assignments. */
  readonly words: readonly Word[]
  readonly redirections: readonly Redirection[]
}

export interface ForLoop {
  readonly kind: 'for'
  readonly line: number
  readonly name: string
  readonly words: readonly Word[]
  readonly body: Statement
}

export interface WhileLoop {
  readonly kind: 'while'
  readonly condition: Statement
  readonly body: Statement
}

export interface Case {
  readonly kind: 'case'
  readonly subject: Word
  readonly branches: readonly { readonly patterns: readonly Word[]; readonly body: Statement }[]
  /** A branch ends in `;&` or `;;&`, so several branches may run. */
  readonly fallsThrough: boolean
}

export interface Conditional {
  readonly kind: 'if'
  readonly branches: readonly { readonly condition: Statement; readonly body: Statement }[]
  readonly otherwise: Statement
}

export interface AndOr {
  readonly kind: 'andOr'
  readonly first: Statement
  readonly rest: readonly { readonly isAnd: boolean; readonly body: Statement }[]
}

export type Statement =
  | SimpleCommand
  | ForLoop
  | WhileLoop
  | Case
  | Conditional
  | AndOr
  | { readonly kind: 'list' | 'pipeline'; readonly items: readonly Statement[] }
  | { readonly kind: 'subshell' | 'not'; readonly body: Statement }
  | { readonly kind: 'function'; readonly name: string; readonly body: Statement }
  | { readonly kind: 'arithmetic'; readonly expression: Word }
  | {
      readonly kind: 'redirected'
      readonly body: Statement
      readonly redirections: readonly Redirection[]
    }

export function textWord(text: string, isQuoted = false): Word {
  return [{ kind: 'text', text, isQuoted }]
}

/** Returns the text of a word that has neither quotes nor expansions. */
export function plainText(word: Word | undefined): string | undefined {
  const part = word?.length === 1 ? word[0] : undefined
  return part?.kind === 'text' && !part.isQuoted ? part.text : undefined
}
