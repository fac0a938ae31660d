package meta

const (
	kindCreateToken         commandKind = 195
	kindSetTokenExpiry      commandKind = 196
	kindRemoveExpiredTokens commandKind = 197
)

func (CreateToken) kind() commandKind         { return kindCreateToken }
func (SetTokenExpiry) kind() commandKind      { return kindSetTokenExpiry }
func (RemoveExpiredTokens) kind() commandKind { return kindRemoveExpiredTokens }

func (e *encoder) token(t *Token) {
	for _, text := range []string{t.ID, string(t.Digest), t.Owner, t.Requester} {
		e.text(text)
	}
	encodeList(e, t.Renewers, e.text)
	e.text(t.OwnerAlias)
	encodeList(e, t.OwnerDeniedAs, e.text)
	for _, millis := range []int64{t.IssuedMillis, t.ExpiresMillis, t.MaxMillis} {
		e.signed(millis)
	}
}

func (d *decoder) token() *Token {
	return &Token{
		ID: d.text(), Digest: Secret(d.text()), Owner: d.text(), Requester: d.text(), Renewers: decodeList(d, d.text),
		OwnerAlias: d.text(), OwnerDeniedAs: decodeList(d, d.text),
		IssuedMillis: d.signed(), ExpiresMillis: d.signed(), MaxMillis: d.signed(),
	}
}

func (command CreateToken) encode(e *encoder) {
	e.token(&command.Token)
	e.boolean(command.ByStoredUser)
}

func decodeCreateToken(d *decoder) Command { return CreateToken{*d.token(), d.boolean()} }

func (command SetTokenExpiry) encode(e *encoder) {
	e.text(command.ID)
	e.signed(command.NowMillis)
	e.signed(command.PeriodMillis)
}

func decodeSetTokenExpiry(d *decoder) Command {
	return SetTokenExpiry{d.text(), d.signed(), d.signed()}
}

func (command RemoveExpiredTokens) encode(e *encoder) { e.signed(command.NowMillis) }

func decodeRemoveExpiredTokens(d *decoder) Command { return RemoveExpiredTokens{d.signed()} }

func hasTokens(image *Image) bool { return len(image.Access().Tokens) > 0 }

func encodeTokens(e *encoder, image *Image) { encodeList(e, image.Access().Tokens, e.token) }

func decodeTokens(d *decoder, image *Image) {
	tokens := decodeList(d, d.token)
	for i := 1; i < len(tokens); i++ {
		if tokens[i-1].ID >= tokens[i].ID {
			d.fail("the tokens are out of order")
		}
	}
	image.setTokens(tokens)
}
