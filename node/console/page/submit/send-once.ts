// Makes job submission idempotent. If a response is lost, the same signed text is sent again and
// the site creates only one job. A newly signed text would create a second job, which is also
// charged.

export interface Transport<Signed, Reply> {
  send(signed: Signed): Promise<Reply>
  /** Whether the error is a definite response. After a broken connection the outcome is unknown. */
  isAnswer(error: unknown): boolean
  /** Abandons a sent text that is no longer wanted. @throws if its job was created */
  letGo(signed: Signed): Promise<void>
}

/**
 * @returns a function that sends the result of `sign`, or the text signed earlier for the same
 * `content`
 */
export function sendOnce<Signed, Reply>({
  send,
  isAnswer,
  letGo,
}: Transport<Signed, Reply>): (content: string, sign: () => Promise<Signed>) => Promise<Reply> {
  let open: { readonly content: string; readonly signed: Signed } | undefined
  const settle = async <Result>(request: Promise<Result>): Promise<Result> => {
    try {
      const response = await request
      open = undefined
      return response
    } catch (error) {
      if (isAnswer(error)) open = undefined
      throw error
    }
  }
  return async (content, sign) => {
    if (open && open.content !== content) await settle(letGo(open.signed))
    open ??= { content, signed: await sign() }
    return settle(send(open.signed))
  }
}
