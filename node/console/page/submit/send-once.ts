// Sends a job whose answer may get lost: the same signed text goes out again then, of which a site
// makes one job. A text signed anew would make a second one, which is paid as well.

export interface Way<Signed, Answer> {
  send(signed: Signed): Promise<Answer>
  /** Whether the error tells what the site did; a broken connection tells nothing. */
  isAnswer(error: unknown): boolean
  /** Of a text that was sent and is not what is wanted now. @throws when its job is there */
  letGo(signed: Signed): Promise<void>
}

/** @returns sends what `sign` gives, or what was signed for the same `content` before */
export function sendOnce<Signed, Answer>({
  send,
  isAnswer,
  letGo,
}: Way<Signed, Answer>): (content: string, sign: () => Promise<Signed>) => Promise<Answer> {
  let open: { readonly content: string; readonly signed: Signed } | undefined
  const answered = async <Result>(asked: Promise<Result>): Promise<Result> => {
    try {
      const answer = await asked
      open = undefined
      return answer
    } catch (error) {
      if (isAnswer(error)) open = undefined
      throw error
    }
  }
  return async (content, sign) => {
    if (open && open.content !== content) await answered(letGo(open.signed))
    open ??= { content, signed: await sign() }
    return answered(send(open.signed))
  }
}
