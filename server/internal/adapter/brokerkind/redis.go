package brokerkind

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/delivery"
	"github.com/sealane/sealane/delivery/redis"
	"github.com/sealane/sealane/server/internal/request"
)

type redisTarget struct{ *sealanev1.RedisTarget }

const maxReceiptTTL = 30 * 24 * time.Hour

var keyName = regexp.MustCompile(`^\PC+$`)

func (t redisTarget) server() (s server, database int, err error) {
	if s, err = parseServer(t.Url, "redis", "rediss", "6379"); err != nil {
		return s, 0, err
	}
	n, err := strconv.ParseUint(cmp.Or(s.path, "0"), 10, 16)
	if err != nil {
		return s, 0, errors.New("must have no path but a database's number, from 0 to 65535")
	}
	return s, int(n), nil
}

func (t redisTarget) check(c *request.Checker) {
	if _, _, err := t.server(); err != nil {
		c.Fail("redis.url", "%v", err)
	}
	checkName(c, "redis.stream", t.Stream, keyName, "have no control characters")
	checkLogin(c, "redis", t.Username, t.Password, false)
	t.Timeout = durationOr(c, "redis.timeout", t.Timeout, catalog.DefaultTimeout)
	t.ReceiptTtl = durationOr(c, "redis.receipt_ttl", t.ReceiptTtl, max(redis.DefaultReceiptTTL, 2*t.Timeout.AsDuration()))
	if ttl := t.ReceiptTtl.AsDuration(); ttl < time.Minute || ttl > maxReceiptTTL || ttl/2 < t.Timeout.AsDuration() {
		c.Fail("redis.receipt_ttl", "must be from 1m to 720h, and at least twice redis.timeout")
	}
}

func (t redisTarget) Key() string {
	s, database, _ := t.server() // checked before it was stored
	return fmt.Sprintf("redis://%s/%d/%s", s.address, database, t.Stream)
}

func (t redisTarget) logins() []field { return []field{{name: "password", ref: t.Password}} }

func (t redisTarget) usesTLS() bool {
	s, _, _ := t.server()
	return s.tls || t.Tls != nil
}

func (t redisTarget) takeCredentials(newer *sealanev1.Destination) {
	n := newer.GetRedis()
	t.Url, t.Tls, t.Username, t.Password = n.Url, n.Tls, n.Username, n.Password
}

func (t redisTarget) open(o *opening) delivery.Target {
	s, database, _ := t.server()
	return redis.Open(o.Network, redis.Spec{
		Address: s.address, Database: database, Stream: t.Stream, ReceiptTTL: t.ReceiptTtl.AsDuration(), TLS: o.tls(),
		Username: t.Username, Password: o.secret(t.Password),
	})
}
