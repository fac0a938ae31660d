#!/bin/sh
# Writes the test stores with OpenSSL 3 and keytool. The keys protect nothing.
set -eu
cd "$(dirname "$0")"
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
kt() { keytool -J-XX:TieredStopAtLevel=1 -noprompt "$@" 2>/dev/null; }
issue() { # name, common name, issuer, extension, key options
	name=$1 cn=$2 issuer=$3 extension=$4
	shift 4
	openssl req -new -nodes -subj "/CN=$cn" -keyout "$work/$name.key" "$@" 2>/dev/null >"$work/request"
	echo "$extension" >"$work/extension"
	openssl x509 -req -in "$work/request" -CA "$work/$issuer.crt" -CAkey "$work/$issuer.key" -days 36500 \
		-extfile "$work/extension" -out "$work/$name.crt" 2>/dev/null
}
ec="-newkey ec -pkeyopt ec_paramgen_curve:P-256"
openssl req -x509 -nodes $ec -subj /CN=root -days 36500 -keyout "$work/root.key" -out "$work/root.crt" 2>/dev/null
openssl req -x509 -nodes $ec -subj /CN=negative -set_serial -5 -days 36500 -keyout "$work/negative.key" -out negative.crt 2>/dev/null
issue middle middle root basicConstraints=CA:true $ec
issue broker localhost middle basicConstraints=CA:false -newkey rsa:2048
issue direct direct root basicConstraints=CA:false $ec
cp "$work/root.crt" root.crt
cat "$work/broker.crt" "$work/middle.crt" >chain.crt
cat "$work/root.crt" "$work/middle.crt" >"$work/issuers.crt"
rm -f ./*.p12 ./*.jks ./*.jceks

key() { out=$1; shift; openssl pkcs8 -topk8 -provider legacy -provider default -in "$work/broker.key" -passout pass:key-secret -out "$out" "$@"; }
key aes.key -v2 aes256
key aes-sha512.key -v2 aes128 -v2prf hmacWithSHA512
key des3.key -v2 des3
key scrypt.key -scrypt
key sha1-des3.key -v1 PBE-SHA1-3DES
key sha1-rc2.key -v1 PBE-SHA1-RC2-128
key md5-des.key -v1 PBE-MD5-DES
openssl rsa -traditional -aes256 -in "$work/broker.key" -passout pass:key-secret -out traditional.key 2>/dev/null

p12() { out=$1 name=$2; shift 2; openssl pkcs12 -export -name "$name" -in "$work/$name.crt" -inkey "$work/$name.key" -passout pass:secret -out "$out" "$@"; }
p12 openssl.p12 broker -certfile "$work/issuers.crt"
p12 legacy.p12 broker -certfile "$work/issuers.crt" -legacy
p12 "$work/ordered.p12" broker -chain -CAfile "$work/issuers.crt"
p12 "$work/root.p12" root
p12 leaf-and-ca.p12 direct
copy() { from=$1 to=$2; shift 2; kt -importkeystore -srckeystore "$from" -srcstorepass secret -destkeystore "$to" "$@"; }
trust() { store=$1 file=$2; shift 2; kt -importcert -alias "trusted-$file" -file "$file" -keystore "$store" -storepass secret "$@"; }
copy "$work/ordered.p12" keytool.p12 -deststorepass secret
copy "$work/ordered.p12" keytool.jks -deststorepass secret -deststoretype JKS -srcalias broker -destkeypass key-secret
LC_ALL=C.UTF-8 copy "$work/ordered.p12" latin1.jks -deststorepass sécret -deststoretype JKS -srcalias broker -destkeypass sécret
copy "$work/root.p12" two-keys.p12 -deststorepass secret
copy "$work/ordered.p12" two-keys.p12 -deststorepass secret
cp keytool.p12 both.p12
for store in both.p12 leaf-and-ca.p12 trust.p12; do trust $store root.crt; done
trust trust.p12 negative.crt
trust trust.jks root.crt -storetype JKS
trust trust.jks negative.crt
trust trust.jceks root.crt -storetype JCEKS

cat >"$work/OwnPassword.java" <<'END'
public class OwnPassword {
    public static void main(String[] arguments) throws Exception {
        char[] secret = "secret".toCharArray();
        var store = java.security.KeyStore.getInstance(new java.io.File("keytool.p12"), secret);
        store.setKeyEntry("broker", store.getKey("broker", secret), "key-secret".toCharArray(), store.getCertificateChain("broker"));
        store.store(new java.io.FileOutputStream("key-password.p12"), secret);
    }
}
END
java "$work/OwnPassword.java"
