// What a printed value must not give away.
#include "base/secrets.hpp"

#include <gtest/gtest.h>

namespace ddl {
namespace {

TEST(Secrets, AreNotShown) {
    EXPECT_EQ(without_secret("HF_TOKEN", "x"), "***");
    EXPECT_EQ(without_secret("DDL_ETCD_PASSWORD", "x"), "***");
    EXPECT_EQ(without_secret("WANDB_API_KEY", "x"), "***");
    EXPECT_EQ(without_secret("SLURM_JWT", "x"), "***");
    EXPECT_EQ(without_secret("TORCH_TCPSTORE_TLS_PSK", "x"), "***");
    EXPECT_EQ(without_secret("PET_RDZV_CONF", "user=a,password=b"), "***");
    EXPECT_EQ(without_secret("HTTPS_PROXY", "http://a:b@proxy:80"), "***");
}

TEST(Secrets, AreKnownInAnySpelling) {
    for (const char* name :
         {"hf_token", "WANDB_KEY", "AZURE_STORAGE_KEY", "DB_PASSWD", "MYSQL_PWD", "openaiApiKey", "AWS_ACCESS_KEY_ID",
          "GITHUB_PAT", "SENTRY_DSN", "HFTOKEN", "HF_TOKEN2", "OPENAI_API_KEYS"}) {
        EXPECT_EQ(without_secret(name, "x"), "***") << name;
    }
    for (const char* value : {"AccountName=a;AccountKey=x", "https://host/blob?sv=1&sig=x", "Bearer x"}) {
        EXPECT_EQ(without_secret("STORAGE", value), "***") << value;
    }
}

TEST(Secrets, AreHiddenAmongArguments) {
    using Arguments = std::vector<std::string>;
    EXPECT_EQ(without_secrets({"t.py", "--hub_token", "x", "--api-key=x", "wandb.key=x", "https://a:b@host/?c=d"}),
              (Arguments{"t.py", "--hub_token", "***", "--api-key=***", "wandb.key=***", "***"}));
    const Arguments harmless = {"token.py", "1", "--use_auth", "--max_tokens", "5", "--tokenizer=gpt2", "lr=0.1"};
    EXPECT_EQ(without_secrets(harmless), harmless);
}

TEST(Secrets, AreHiddenInAnError) {
    const auto known =
        secrets_among({"DB=pg://me:hush1@db/x", "NO_TOKEN=1", "t.py", "--hub_token", "hush2", "--lr=0.001"});
    EXPECT_EQ(text_without_secrets("E: hush1, hush2 and 0.001", known), "E: ***, *** and 0.001");
    const auto hook = secrets_among({"NOTIFY=https://hooks.example.com/services/hush"});
    EXPECT_EQ(text_without_secrets("with url: /services/hush (refused)", hook), "with url: *** (refused)");
    for (const char* line :
         {"no https://me:hush@host/a", "https://host/a?sig=hush", "{'api_key': 'a hush'}", "token=hush",
          "Authorization: Basic hush", "sent Bearer hush", "['login', '--token', 'hush']", "wrong password 'hush'",
          "bad hf_hushABCDEFGHIJKLMNOPQRSTUV", "no /hf_hushABCDEFGHIJKLMNOPQRSTUV", "with url: /blob?sv=1&sig=hush"}) {
        EXPECT_EQ(text_without_secrets(line, {}).find("hush"), std::string::npos) << line;
    }
    for (const char* line :
         {"KeyError: 'api_key'", "Key 'lr' is not in struct", "the token is too long", "Auth::check failed",
          "no file '/hub/0123456789abcdef0123456789abcdef/a.bin'", "hf_hub_download_with_retries()"}) {
        EXPECT_EQ(text_without_secrets(line, known), line);
    }
}

TEST(Secrets, AreHiddenInHooksAndNestedSettings) {
    EXPECT_EQ(without_secret("DDL_ON_JOB_END", "curl -u me:x host"), "curl ***");
    EXPECT_EQ(without_secret("--token-file", "job.token"), "job.token");
    using Arguments = std::vector<std::string>;
    EXPECT_EQ(
        without_secrets({"--node-check", "A=b c", "--env=DB_PASS=x", "--token", "-x", "hf_abcdefghijKLMNOPQRSTU"}),
        (Arguments{"--node-check", "***", "--env=***", "--token", "***", "***"}));
}

TEST(Secrets, TheWordsAroundThemStay) {
    const auto known = secrets_among({"PASSWORD=time", "--wandb_key", "0123456789-abcdefghij"});
    EXPECT_EQ(text_without_secrets("token=hush, timeout\n{'password': 'a b c'}, time, 0123456789-abcdefg", known),
              "token=***, timeout\n{'password': '***'}, ***, ***");
    EXPECT_EQ(text_without_secrets("bad 0123456789abcdef0123456789abcdef01234567 (401)", {}), "bad *** (401)");
}

TEST(Secrets, OrdinaryErrorsStayReadable) {
    const auto known = secrets_among({"GOOGLE_APPLICATION_CREDENTIALS=/a/b.json", "HF_TOKEN_PATH=/srv/keys/token",
                                      "--label_key", "label", "--eos_token=</s>", "--token_dim=1024"});
    for (const char* line : {
             "KeyError: 'label'",
             "KeyError: 'key'",
             "no </s> among 1024 in /a/b.json or /srv/keys/token",
             "`(tokenizer.pad_token = tokenizer.eos_token e.g.)` or `add_special_tokens({'pad_token': '[PAD]'})`",
             "SyntaxError: Unexpected token 'else'",
             "[rank0]:     model = load(name, token=args.hf_token, key=lambda x: x)",
             "store based barrier on rank: 0, for key: store_based_barrier_key:1 (world_size=2)",
             "key-value store by key '0', but store->get('0') got error: Connection reset by peer",
             "error: argument --hf_token: expected one argument",
             "no module transformers_modules.0123456789abcdef0123456789abcdef01234567.modeling",
             "revision 0123456789abcdef0123456789abcdef01234567 of /models/hf_Llama-3-8B-Instruct",
             "the sum 000000000000000000000000000000000000000010 has overflowed",
         }) {
        EXPECT_EQ(text_without_secrets(line, known), line);
    }
}

TEST(Secrets, OthersAre) {
    for (const char* name : {"PWD", "OLDPWD", "PATH", "TOKENIZERS_PARALLELISM", "KEYBOARD", "AUTHOR"}) {
        EXPECT_EQ(without_secret(name, "x"), "x") << name;
    }
    EXPECT_EQ(without_secret("NCCL_DEBUG", "INFO"), "INFO");
    EXPECT_EQ(without_secret("OMP_NUM_THREADS", "1"), "1");
    EXPECT_EQ(without_secret("HTTPS_PROXY", "http://proxy:80/a@b"), "http://proxy:80/a@b");
    EXPECT_EQ(without_secret("A", ""), "");
}

}  // namespace
}  // namespace ddl
